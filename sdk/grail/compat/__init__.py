"""The names of released versions, so that programs for those versions still run.

Python loads this package only when a program uses an old name. Each use gives a
`DeprecationWarning` at the program's line, with the new name. Loading a pickle gives none, since
its user cannot change the names in it.

The tables write a name as `module`, `module:name` or `module:Class.member`. A value is the new
name. If the value is a shim in this package, the row is a pair: the shim, and what to use instead.

`modules.MODULES`
    Old module -> new module. An old package needs no row unless it had names of its own. A row for
    a package does not cover the modules in it.
`modules.TAUGHT`
    The old modules that a release's manual or gallery told users to import. They give no warning.
`modules.SPLIT`
    Module -> the modules that now have its names. The first module that has a name wins.
`names.NAMES`
    `module:name` -> `module:name`. For an old module, a row comes before the new module's own name.
`names.MOVED`
    `module:name` -> the module that has it now. Unlike the other rows, these give no warning.
`names.MEMBERS`
    `module:Class.member` -> the member's new name, which may have dots: `access.transport`. Or the
    value is a shim: a function, property, classmethod or constant, which acts as if the class had
    it.
`names.ARGUMENTS`
    `module:function`, `module:Class` or `module:Class.method` -> a shim with the old parameters.
    The shim of a class returns the arguments for today's constructor, as a dict.
`removed.REMOVED`
    Module, name or member -> what took its place. Using it raises an `ImportError` with that text,
    or an `AttributeError` for a member.

Rows may form chains, in keys and in values. So no row changes when a module moves again or a class
gets another name: one new row in `MODULES` or `NAMES` is enough.

What still exists needs a hook from `grail.runtime.old_names`, since Python would not ask here:

    old_names(__name__)                 # last line of a module with rows of NAMES, SPLIT or REMOVED

    @old_members("transport ask")       # a class with rows of MEMBERS or REMOVED
    class Session: ...

    @old_arguments                      # a function, method or class with a row of ARGUMENTS
    def width(kinds): ...

A class needs no hook if programs reach it only through an old module.
"""
