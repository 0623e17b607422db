"""The marker of class attributes that declare a field, although they look like constants."""


class FieldDeclaration:
    """Base class of maps, lists and own tokens. With `Final`, each of them is still a field."""
