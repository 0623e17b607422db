"""`app.audit()`: searches an app for broken invariants and for needless rules."""
