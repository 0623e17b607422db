"""One operator's steps to found a network and to change its roster. They use no HTTP."""
