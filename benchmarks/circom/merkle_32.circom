pragma circom 2.0.0;
include "circomlib/circuits/poseidon.circom";

// The root above a leaf, as grail.zk.gadgets.merkle computes it.
template Path(depth) {
    signal input value;
    signal input siblings[depth];
    signal input rights[depth];
    signal output root;

    signal node[depth + 1];
    signal left[depth];
    node[0] <== Poseidon(1)([value]);
    for (var i = 0; i < depth; i++) {
        rights[i] * (rights[i] - 1) === 0;
        left[i] <== node[i] + rights[i] * (siblings[i] - node[i]);
        node[i + 1] <== Poseidon(2)([left[i], node[i] + siblings[i] - left[i]]);
    }
    root <== node[depth];
}

component main = Path(32);
