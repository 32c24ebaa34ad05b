"""Advisory feeds: one file that lists affected packages and exploited vulnerabilities.

    builder = FeedBuilder(built_at)
    builder.add_record(osv.read_record(document))
    matches = Feed(builder.build()).lookup("npm", "left-pad", "1.3.0")

`osv` and `kev` read the sources, `builder` writes the file, and `feed` searches it. Nothing here does I/O.
"""
