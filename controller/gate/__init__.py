"""From the images of a workload to their verdicts. The webhook, the operator and the commands all evaluate through it.

`admission` finds the images of a request. `pipeline` fetches, verifies and caches their evidence. `decision` applies the
policies to the verified facts, without I/O. `forecast` finds when an admitted image will be refused. HTTP servers, the API
server and the wording of refusals are not here.

Start with `pipeline/gate.py`.
"""
