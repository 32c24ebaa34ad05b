"""Paths to the Pod templates and image fields of a kind: JSON pointers in which `*` is every item of a list.

Example: `/spec/steps/*/image` leads to `/spec/steps/0/image`, `/spec/steps/1/image` and so on. `pods.py` uses such paths for
the built-in kinds and for the kinds in the setting `imagePaths`.
"""

from collections.abc import Iterator
from typing import Any, Final, Self

from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.parsing.strict_json import json_type
from controller.base.settings import ImagePath

EACH: Final = "*"


class _WrongType(Struct, frozen=True):
    """A value at which a path cannot be followed after `depth` tokens, such as a string where an object is expected."""

    depth: int
    value: Any


class FieldPath(Struct, frozen=True):
    """A path in an object.

    Attributes:
        text: The path as written.
        tokens: Its reference tokens (RFC 6901, section 4).
        is_image: Whether it leads to the name of an image, and not to a Pod template.
        optional: Whether a field on the path may be missing.
    """

    text: str
    tokens: tuple[str, ...]
    is_image: bool = False
    optional: bool = False

    @classmethod
    def parse(cls, text: str, *, is_image: bool = False, optional: bool = False) -> Self:
        """Read a path. The empty path is the object itself."""
        tokens = tuple(token.replace("~1", "/").replace("~0", "~") for token in text.split("/")[1:])
        return cls(text, tokens, is_image, optional)

    @classmethod
    def of(cls, setting: ImagePath, entry: str = "imagePaths") -> Self:
        """Read an entry of the setting `imagePaths`. `entry` is its name in error messages, such as `imagePaths[2]`.

        Raises:
            Invalid: `InvalidSettings`: its path is not a JSON pointer.
        """
        is_image = setting.image is not None
        text = setting.image or setting.template or ""
        if not text.startswith("/"):
            field = f"{entry}.image" if is_image else f"{entry}.template"
            expected = "a path such as /spec/image" if is_image else "a path such as /spec/template"
            raise Invalid(Code.INVALID_SETTINGS, "not a JSON pointer", field=field, expected=expected, found=text)
        return cls.parse(text, is_image=is_image, optional=setting.optional)

    def find(self, value: Any, pointer: str = "", depth: int = 0) -> Iterator[tuple[str, Any]]:
        """Yield the JSON pointer and the value of every match of the path.

        Callers pass only `value`, the object. `pointer` and `depth` say how far the recursion has come.

        Raises:
            Invalid: `InvalidManifest`: a value on the way has another type, or is missing although the path is not
                optional. A wrong path must not hide images.
        """
        if depth == len(self.tokens):
            yield pointer, value
            return
        token = self.tokens[depth]
        if token == EACH:
            if not isinstance(value, list):
                raise self._type_error(pointer, "an array", value)
            for index, item in enumerate(value):
                yield from self.find(item, f"{pointer}/{index}", depth + 1)
            return
        if not isinstance(value, dict):
            raise self._type_error(pointer, "an object", value)
        member = value.get(token)
        if member is None and self.optional:
            return
        # A missing field of a required path is passed on as None. The next step or the caller rejects it as a wrong type.
        escaped = token.replace("~", "~0").replace("/", "~1")
        yield from self.find(member, f"{pointer}/{escaped}", depth + 1)

    def comparable_value(self, value: Any, *, member: str = "", depth: int = 0) -> Any:
        """Return the values at the path, in order to compare an old and a new object. None if the path is missing.

        With `member`, such as `spec`, only this field of each template is returned. Unlike `find`, this never raises: a
        value of the wrong type on the way is returned as a `_WrongType`, which can be compared like any value.
        """
        if depth == len(self.tokens):
            is_template = not self.is_image and isinstance(value, dict)
            return value.get(member) if member and is_template else value
        token = self.tokens[depth]
        if token == EACH and isinstance(value, list):
            return [self.comparable_value(item, member=member, depth=depth + 1) for item in value]
        if token != EACH and isinstance(value, dict):
            return self.comparable_value(value.get(token), member=member, depth=depth + 1)
        return None if value is None else _WrongType(depth, value)

    def _type_error(self, pointer: str, expected: str, value: Any) -> Invalid:
        message = f"must be {expected}"
        if isinstance(value, list):
            message += f"; to follow a list, add * to the path {self.text} in the setting imagePaths"
        found = "nothing" if value is None else json_type(value)
        return Invalid(Code.INVALID_MANIFEST, message, field=pointer, found=found)
