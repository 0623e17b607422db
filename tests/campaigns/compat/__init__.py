"""Generated inputs for released versions and today's code: `released_inputs.py` runs them.

Each subject is a module with two functions. `inputs(random)` yields JSON objects; it runs on the last
release, with that release's generators. `answer(**input)` runs on each version, and returns facts.
If the generator knows what an input means, it adds the key `right` with these facts.
"""

SUBJECTS = (
    "prices",
    "lists",
    "classes",
    "speed",
    "results",
    "frames",
    "markets",
    "verbs",
    "routes",
)
