//! Compares the keys of our setup with arkworks' keys from the same secrets, on random circuits.

use std::iter::zip;

use ark_bn254::{Bn254, Fr, G1Affine, G1Projective, G2Projective};
use ark_ec::{CurveGroup, PrimeGroup};
use ark_ff::{AdditiveGroup, Field, UniformRand, Zero};
use ark_groth16::{Groth16, ProvingKey};
use ark_poly::univariate::DensePolynomial;
use ark_poly::{DenseUVPolynomial, EvaluationDomain, Radix2EvaluationDomain};
use ark_relations::gr1cs::{
    ConstraintSynthesizer, ConstraintSystemRef, LinearCombination, SynthesisError, Variable,
};
use ark_relations::lc;
use ark_serialize::CanonicalSerialize;
use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha20Rng;

use super::prover::Prover;
use super::proving_key::{RowKey, parse};
use super::r1cs::tests::file_over_field;
use super::r1cs::{Matrix, R1cs};
use super::scalars::tests::stream;
use super::setup::{digest, keys, secrets};
use crate::edge::{Fault, Kind};

type Terms = Vec<(u32, Fr)>;

/// Passes a parsed system to arkworks: each row once, in order.
///
/// arkworks' reduction adds the rows x_i * 0 = 0 by itself, one per public input and one for
/// the constant; without them a key would not bind a public input that no row uses.
struct Restated<'a>(&'a R1cs);

impl ConstraintSynthesizer<Fr> for Restated<'_> {
    fn generate_constraints(self, cs: ConstraintSystemRef<Fr>) -> Result<(), SynthesisError> {
        let unassigned = || Err(SynthesisError::AssignmentMissing);
        for _ in 1..self.0.instance() {
            let _ = cs.new_input_variable(unassigned)?;
        }
        for _ in self.0.instance()..self.0.wires {
            let _ = cs.new_witness_variable(unassigned)?;
        }
        let instance = self.0.instance();
        let combination = |terms: &[(u32, Fr)]| {
            let variable = |wire: u32| match wire as usize {
                0 => Variable::One,
                wire if wire < instance => Variable::instance(wire),
                wire => Variable::witness(wire - instance),
            };
            let terms = terms.iter().map(|(wire, x)| (*x, variable(*wire)));
            let sum: LinearCombination<Fr> = lc!();
            terms.fold(sum, |mut sum, term| {
                sum.0.push(term);
                sum
            })
        };
        let [a, b, c] = [&self.0.a, &self.0.b, &self.0.c].map(|each| self.0.rows(each));
        for ((a, b), c) in a.zip(b).zip(c) {
            cs.enforce_r1cs_constraint(|| combination(a), || combination(b), || combination(c))?;
        }
        Ok(())
    }
}

/// A random circuit, its witness, and its key in both forms.
struct Case {
    circuit: Vec<u8>,
    system: R1cs,
    wires: Vec<Fr>,
    ours: RowKey,
    theirs: ProvingKey<Bn254>,
}

impl Case {
    /// Draws a circuit with so many rows in use, of which up to four belong to the instance.
    fn draw(rows_in_use: usize, stream: &mut ChaCha20Rng) -> Self {
        let instance = stream.gen_range(1..rows_in_use.min(5));
        let mut wires = vec![Fr::ONE];
        wires.extend((1..instance + 2).map(|_| draw_number(stream)));
        let rows: Vec<[Terms; 3]> = (instance..rows_in_use)
            .map(|_| draw_row(&mut wires, stream))
            .collect();
        let circuit = file_over_field([wires.len() as u32, 0, instance as u32 - 1, 2], &rows);
        let system = R1cs::parse(&circuit).unwrap();
        let seed: [u8; 32] = stream.r#gen();
        let (secrets, mut rest) = secrets(digest(&circuit, None), &seed).unwrap();
        let theirs = Groth16::<Bn254>::generate_parameters_with_qap(
            Restated(&system),
            secrets.alpha,
            secrets.beta,
            secrets.gamma,
            secrets.delta,
            G1Projective::generator(),
            G2Projective::generator(),
            &mut rest,
        );
        Self {
            ours: keys(&circuit, &seed, None).unwrap(),
            theirs: theirs.unwrap(),
            circuit,
            system,
            wires,
        }
    }

    fn serialize_theirs(&self) -> Vec<u8> {
        let mut raw = Vec::new();
        self.theirs.serialize_uncompressed(&mut raw).unwrap();
        raw
    }
}

/// Zero, one, minus one or any number.
fn draw_number(stream: &mut ChaCha20Rng) -> Fr {
    let any = Fr::rand(stream);
    *[Fr::ZERO, Fr::ONE, -Fr::ONE, any, any]
        .choose(stream)
        .unwrap()
}

/// Up to three terms, often of the constant or of an input. A wire may occur twice.
fn draw_terms(wires: usize, stream: &mut ChaCha20Rng) -> Terms {
    let count = stream.gen_range(0..4);
    let term = |_| {
        let limit = *[1, 3, wires, wires].choose(stream).unwrap();
        (stream.gen_range(0..limit) as u32, draw_number(stream))
    };
    (0..count).map(term).collect()
}

/// A row that holds. Most rows append a wire, whose value is often that of an earlier wire.
fn draw_row(wires: &mut Vec<Fr>, stream: &mut ChaCha20Rng) -> [Terms; 3] {
    let new = wires.len() as u32;
    match stream.gen_range(0..8) {
        0 => [vec![], vec![], vec![]],
        1 | 2 => {
            wires.push(Fr::from(stream.r#gen::<bool>()));
            let less_one = vec![(new, Fr::ONE), (0, -Fr::ONE)];
            [vec![(new, Fr::ONE)], less_one, vec![]]
        }
        3 | 4 => {
            let copied = stream.gen_range(0..new);
            wires.push(wires[copied as usize]);
            [copied, 0, new].map(|wire| vec![(wire, Fr::ONE)])
        }
        _ => {
            let [a, b, mut c] = [(); 3].map(|()| draw_terms(wires.len(), stream));
            let term = |(wire, coefficient): &(u32, Fr)| wires[*wire as usize] * coefficient;
            let [x, y, z] = [&a, &b, &c].map(|terms| terms.iter().map(term).sum::<Fr>());
            wires.push(x * y - z);
            c.push((new, Fr::ONE));
            [a, b, c]
        }
    }
}

/// Runs `work` with the scalar arithmetic, with AVX2 and with AVX-512, as far as this processor has them.
#[cfg(target_arch = "x86_64")]
fn on_each_path(work: impl Fn() + Sync) {
    use super::simd_field::tests::WIDEST_VECTOR;
    for lanes in [1, 4, 8] {
        let builder = rayon::ThreadPoolBuilder::new().num_threads(2);
        let pool = builder.start_handler(move |_| WIDEST_VECTOR.set(lanes));
        pool.build().unwrap().install(&work);
    }
}

#[cfg(not(target_arch = "x86_64"))]
fn on_each_path(work: impl Fn()) {
    work();
}

#[test]
fn both_forms_give_the_same_proofs() {
    let mut stream = stream();
    // with no padding and with the most, on both sides of the sizes at which vectors take over
    let mut sizes = vec![3, 4, 5, 8, 9, 32, 33, 63, 64, 65, 128, 129, 256, 257];
    sizes.extend([(); 3].map(|()| stream.gen_range(3..600)));
    for rows in sizes {
        let case = Case::draw(rows, &mut stream);
        assert!(case.ours.vk == case.theirs.vk, "{rows} rows");
        let seed = Some(stream.r#gen());
        let prove = |key: &[u8]| {
            let prover = Prover::new(&case.circuit, key).unwrap();
            prover.prove(&case.wires, seed).unwrap()
        };
        let expected = prove(&case.serialize_theirs());
        let ours = case.ours.serialize().unwrap();
        on_each_path(|| assert!(prove(&ours) == expected, "{rows} rows"));
    }
}

/// Computes our key from arkworks' key and the circuit alone, without a secret (decision 33).
#[test]
fn our_key_is_a_public_linear_function_of_arkworks_key() {
    let mut stream = stream();
    for rows in [3, 8, 11, 16, 17] {
        let Case {
            system,
            ours,
            theirs,
            ..
        } = Case::draw(rows, &mut stream);
        assert!(ours.a == theirs.a_query && ours.b_g2 == theirs.b_g2_query);
        let n = system.domain_size();
        let domain = Radix2EvaluationDomain::<Fr>::new(n).unwrap();
        let by_n = domain.size_inv();
        let polynomial =
            |values: &[Fr]| DensePolynomial::from_coefficients_vec(domain.ifft(values));
        // arkworks' H has the powers up to x^(n-2), so this drops the term x^(n-1)
        let in_h = |coefficients: &[Fr]| -> G1Projective {
            let terms = zip(&theirs.h_query, coefficients);
            terms.map(|(point, coefficient)| *point * coefficient).sum()
        };

        let row_point = |row: usize| {
            let mut values = vec![Fr::ZERO; n];
            values[row] = by_n;
            in_h(&polynomial(&values)).into_affine()
        };
        assert_eq!(ours.h, (0..rows).map(row_point).collect::<Vec<_>>());

        let column = |matrix: &Matrix, wire: usize| {
            let coefficient = |terms: &[(u32, Fr)]| {
                let own = terms.iter().filter(|term| term.0 as usize == wire);
                own.map(|term| term.1).sum()
            };
            let mut values: Vec<Fr> = system.rows(matrix).map(coefficient).collect();
            values.resize(n, Fr::ZERO);
            polynomial(&values)
        };
        let (a0, b0) = (column(&system.a, 0), column(&system.b, 0));
        let wire_point = |wire: usize| -> G1Affine {
            let [mut u, v, w] = [&system.a, &system.b, &system.c].map(|side| column(side, wire));
            let private = wire.checked_sub(system.instance());
            if private.is_none() {
                let mut added_row = vec![Fr::ZERO; n];
                added_row[system.constraints + wire] = Fr::ONE;
                u += &polynomial(&added_row);
            }
            // this wire's part of A B - C - a b. Its remainder by Z is its part of -c.
            let mut linear = &(&b0.naive_mul(&u) + &a0.naive_mul(&v)) - &w;
            if wire == 0 {
                linear -= &a0.naive_mul(&b0);
            }
            let (quotient, minus_c) = linear.divide_by_vanishing_poly(domain);
            assert!(quotient.iter().skip(n - 1).all(Fr::is_zero));
            let derivative = zip(minus_c.iter(), 0u64..).map(|(x, k)| *x * Fr::from(k) * by_n);
            let old = private.map_or(G1Affine::identity(), |place| theirs.l_query[place]);
            (in_h(&quotient) + in_h(&derivative.collect::<Vec<_>>()) + old).into_affine()
        };
        assert_eq!(
            ours.l,
            (0..system.wires).map(wire_point).collect::<Vec<_>>()
        );
    }
}

#[test]
fn a_key_with_wrong_lengths_is_rejected() {
    let case = Case::draw(11, &mut stream());
    let kind = |raw: &[u8]| match parse(raw, &case.system) {
        Err(Fault::Decode(kind, _)) => Some(kind),
        _ => None,
    };
    let changes: [fn(&mut RowKey); 10] = [
        |key| key.vk.gamma_abc_g1.push(key.h[0]),
        |key| key.a.truncate(key.a.len() - 1),
        |key| key.a.push(key.h[0]),
        |key| key.b_g2.clear(),
        |key| key.h.truncate(10),
        |key| key.h.resize(15, key.h[0]), // as in arkworks' key
        |key| key.l.push(key.h[0]),
        |key| key.l = key.l.split_off(key.vk.gamma_abc_g1.len()), // as in arkworks' key
        |key| key.l.extend(key.h.pop()),
        |key| key.h.extend(key.l.pop()),
    ];
    for change in changes {
        let mut key = case.ours.clone();
        change(&mut key);
        assert_eq!(kind(&key.serialize().unwrap()), Some(Kind::DecodeError));
    }
    let (ours, theirs) = (case.ours.serialize().unwrap(), case.serialize_theirs());
    let (tag, untagged) = ours.split_at(32);
    assert!(kind(untagged).is_some() && kind(&[tag, &theirs].concat()).is_some());
    for raw in [ours.as_slice(), &theirs] {
        assert!(parse(raw, &case.system).is_ok());
        assert_eq!(kind(&raw[..raw.len() - 1]), Some(Kind::Truncated));
        assert_eq!(kind(&[raw, &[0]].concat()), Some(Kind::TrailingBytes));
    }
}
