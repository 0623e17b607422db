"""A ceremony that makes the Groth16 keys of apps, in a folder that its contributors pass on."""
