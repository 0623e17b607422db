"""`app.audit()`: searches for broken invariants ("promises") of an app, and for needless rules."""
