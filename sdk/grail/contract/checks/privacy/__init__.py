"""What a transaction shows of the arguments of an action.

- `outputs`: the public parts of one execution path. `dataflow`: the arguments that reach them.
- `forks`: the conditions that choose a circuit, whose number is public too.
- `leaks`: the errors for `Private` parameters. `annotations`: a `Private` that is not checked.
- `suspects`: guessable hashes, and the warnings.

docs/internals/compiler.md explains why the analysis is sound.
"""
