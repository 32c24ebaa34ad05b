"""Find the next page of a listing in a `Link` header (RFC 8288).

Example: `</v2/shop/referrers/sha256:ab…?last=x>; rel="next"` gives `referrers/sha256:ab…?last=x`.
"""

import re
from typing import Final

from yarl import URL

from controller.base.errors import Code, Refused
from controller.base.model.reference import Repository
from controller.base.remedy import Remedy
from controller.registry.http.calls import read_url

# `; name=value`, and `<address>` with its parameters. `*+` and `++` never backtrack, because the registry chooses the text.
_PARAMETER: Final = re.compile(r'\s*+;\s*+([^\s=;,"<>]++)(?:\s*+=\s*+("(?:[^"\\]|\\.)*+"|[^\s",;]++))?+')
_LINK: Final = re.compile(rf"[\s,]*+<([^<>]{{0,8192}})>((?:{_PARAMETER.pattern})*+)[\s;]*+(?:,|$)")
_PARENT_FOLDER: Final = re.compile(r"(?:\.|%2e){2}", re.IGNORECASE)


def next_page(header: str, url: URL, repository: Repository) -> str:
    """Return path (below the repository) and query of the page after `url`; empty after the last page (RFC 8288, "Link").

    The registry chooses the link, and the request carries the credentials. So the host must be the same, and the path must
    be in the referrers of the same repository. The link's scheme is ignored and that of `url` is kept, because
    registries behind a proxy write `http` in their links.

    Raises:
        Refused: `Malformed` for any other link.
    """
    link = _next_link(header)
    if not link:
        return ""
    prefix = f"/v2/{repository.path}/"
    page = read_url(link, url)
    if (
        page is None
        or page.authority != url.authority
        or not page.raw_path.startswith(f"{prefix}referrers/")
        or _PARENT_FOLDER.search(page.raw_path)
    ):
        message = "the listing links to a next page outside the referrers of the repository"
        error = Refused(Code.MALFORMED, message, expected=f"{url.authority}{prefix}referrers/…", found=link[:120])
        raise error.noting(Remedy.SET_EXTERNAL_URL)
    return page.raw_path_qs.removeprefix(prefix)


def _next_link(header: str) -> str:
    """Return the address of the first link with the relation `next`. Empty if there is none."""
    position = 0
    while match := _LINK.match(header, position):
        address, parameters = match[1], match[2]
        if "next" in _relations(parameters):
            return address
        position = match.end()
    # The rest of the header cannot be parsed. If it may name a next page, ignoring it would cut the listing short.
    if "next" in header[position:].lower():
        raise Refused(Code.MALFORMED, "the listing has a Link header that cannot be read", found=header[position:][:120])
    return ""


def _relations(parameters: str) -> list[str]:
    """Return the relations of a link, for example `["next", "last"]` for `; rel="next last"`.

    Only the first `rel` parameter is valid (RFC 8288, section 3.3).
    """
    for name, value in _PARAMETER.findall(parameters):
        if name.lower() == "rel":
            return str(value).strip('"').lower().split()
    return []
