"""The subcommands of the `grail` command. Each module has those of one subject.

The object `verbs` of a module contains its verbs. If the object has a name, its verbs form a group,
such as `grail zk`. At the top, the modules import only typer and modules that load quickly. All
other imports are inside the verbs, so that `--help` is quick.
"""
