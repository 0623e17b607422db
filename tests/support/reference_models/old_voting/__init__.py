"""The voting rules of release 0.3, in which only a proof of a conflict ends a lock.

They are here for programs that import them, and for hosts of enclaves of that release.
"""
