//! A `.zkey` as its sections and its list of contributions. Points stay bytes here.

use ark_bn254::{G1Affine, G2Affine};

use crate::edge::{Fault, Outcome};
use crate::zk::montgomery::{G1_SIZE, G2_SIZE, g1, g2, list};
use crate::zk::reader::{Reader, required};

const NAME: &str = "zkey";
/// Bytes of a BLAKE2b hash.
pub const HASH: usize = 64;
/// The most contributions to a key. Each costs four pairings to verify.
pub const MAX_CONTRIBUTIONS: usize = 10_000;

/// The kinds of a contribution.
const SECRET: u32 = 0;
const BEACON: u32 = 1;
/// The tags of a contribution's parameters, in the order in which they stand.
const TAG_NAME: u8 = 1;
const TAG_POWER: u8 = 2;
const TAG_VALUE: u8 = 3;

/// One link of the chain. The contributor's secret is x.
#[derive(Clone, Copy)]
pub struct Contribution<'a> {
    /// Delta in G1 after this contribution.
    pub delta: &'a [u8],
    /// Any point s of G1.
    pub s: &'a [u8],
    /// s times x.
    pub s_x: &'a [u8],
    /// The point of G2 that `transcript` determines, times x.
    pub r_x: &'a [u8],
    /// The hash of the circuit, of the earlier contributions, and of `s` and `s_x`.
    pub transcript: &'a [u8],
    /// No hash covers the name.
    pub name: &'a [u8],
    /// A public value from which x follows by 2^power hashes, and that power.
    pub beacon: Option<(&'a [u8], u8)>,
}

impl<'a> Contribution<'a> {
    fn read(raw: &mut Reader<'a>) -> Outcome<Self> {
        let (delta, s, s_x) = (raw.take(G1_SIZE)?, raw.take(G1_SIZE)?, raw.take(G1_SIZE)?);
        let (r_x, transcript, kind) = (raw.take(G2_SIZE)?, raw.take(HASH)?, raw.u32()?);
        let size = raw.count()?;
        let mut more = Reader::new(NAME, raw.take(size)?);
        let (mut name, mut power, mut value, mut last) = (None, None, None, 0);
        while more.left() > 0 {
            let (tag, number) = (more.u8()?, more.u8()?);
            match tag {
                _ if tag <= last => return Err(more.fault("parameters out of order")),
                TAG_NAME => name = Some(more.take(number.into())?),
                TAG_POWER => power = Some(number),
                TAG_VALUE => value = Some(more.take(number.into())?),
                _ => return Err(more.fault(format!("a parameter of kind {tag}"))),
            }
            last = tag;
        }
        let beacon = match (kind, value, power) {
            (SECRET, None, None) => None,
            (BEACON, Some(value), Some(power)) => Some((value, power)),
            _ => return Err(more.fault(format!("kind {kind} does not fit its parameters"))),
        };
        Ok(Self {
            delta,
            s,
            s_x,
            r_x,
            transcript,
            name: name.unwrap_or_default(),
            beacon,
        })
    }

    /// Appends the bytes. The name and the beacon's value must have at most 255 bytes.
    fn write(&self, to: &mut Vec<u8>) {
        let mut more = Vec::new();
        if !self.name.is_empty() {
            more.extend([TAG_NAME, self.name.len() as u8]);
            more.extend(self.name);
        }
        if let Some((value, power)) = self.beacon {
            more.extend([TAG_POWER, power, TAG_VALUE, value.len() as u8]);
            more.extend(value);
        }
        to.extend([self.delta, self.s, self.s_x, self.r_x, self.transcript].concat());
        to.extend(self.beacon.map_or(SECRET, |_| BEACON).to_le_bytes());
        to.extend(count(more.len()));
        to.extend(more);
    }
}

/// All that a key's file holds.
pub struct Key<'a> {
    /// Section 1: the number of the protocol.
    pub protocol: &'a [u8],
    /// Section 2 up to delta: the fields, the sizes, alpha, beta and gamma.
    pub header: &'a [u8],
    /// Delta in G1.
    pub delta_g1: &'a [u8],
    /// Delta in G2.
    pub delta_g2: &'a [u8],
    /// Section 3: a point for each public wire.
    pub ic: &'a [u8],
    /// Section 4: the matrices A and B.
    pub coefficients: &'a [u8],
    /// Section 5: a point for each wire.
    pub a: &'a [u8],
    /// Section 6: a point for each wire.
    pub b_g1: &'a [u8],
    /// Section 7: a point for each wire.
    pub b_g2: &'a [u8],
    /// Section 8: a point for each private wire, divided by delta.
    pub l: &'a [u8],
    /// Section 9: a point for each row of the domain, divided by delta.
    pub h: &'a [u8],
    /// The start of section 10: the hash of the first key's points.
    pub circuit_hash: &'a [u8],
    /// The rest of section 10.
    pub contributions: Vec<Contribution<'a>>,
}

impl<'a> Key<'a> {
    /// Reads a file of exactly these ten sections, in any order.
    pub fn parse(raw: &'a [u8]) -> Outcome<Self> {
        let mut sections = Reader::new(NAME, raw).sections(b"zkey", 1, 10)?;
        if let Some(Some(extra)) = sections.first() {
            return Err(extra.fault("section of kind 0"));
        }
        let mut header = required(NAME, &mut sections, 2)?;
        let mut listed = required(NAME, &mut sections, 10)?;
        let mut whole = |kind| {
            let mut section = required(NAME, &mut sections, kind)?;
            section.take(section.left())
        };
        Ok(Self {
            protocol: whole(1)?,
            header: header.take(header.left().saturating_sub(G1_SIZE + G2_SIZE))?,
            delta_g1: header.take(G1_SIZE)?,
            delta_g2: header.take(G2_SIZE)?,
            ic: whole(3)?,
            coefficients: whole(4)?,
            a: whole(5)?,
            b_g1: whole(6)?,
            b_g2: whole(7)?,
            l: whole(8)?,
            h: whole(9)?,
            circuit_hash: listed.take(HASH)?,
            contributions: contributions(listed)?,
        })
    }

    /// The file, with its sections in the order of snarkjs' first keys.
    pub fn serialize(&self) -> Vec<u8> {
        let header = [self.header, self.delta_g1, self.delta_g2].concat();
        let mut listed = [self.circuit_hash, &count(self.contributions.len())].concat();
        for each in &self.contributions {
            each.write(&mut listed);
        }
        let sections = [
            (1, self.protocol),
            (2, &header),
            (4, self.coefficients),
            (3, self.ic),
            (9, self.h),
            (8, self.l),
            (5, self.a),
            (6, self.b_g1),
            (7, self.b_g2),
            (10, &listed),
        ];
        let mut raw = [*b"zkey", count(1), count(sections.len())].concat();
        raw.reserve(sections.iter().map(|(_, body)| 12 + body.len()).sum());
        for (kind, body) in sections {
            raw.extend(count(kind));
            raw.extend((body.len() as u64).to_le_bytes());
            raw.extend(body);
        }
        raw
    }
}

fn contributions(mut raw: Reader<'_>) -> Outcome<Vec<Contribution<'_>>> {
    let count = raw.count()?;
    if count > MAX_CONTRIBUTIONS {
        let text = format!("got {count} contributions, expected at most {MAX_CONTRIBUTIONS}");
        return Err(raw.fault(text));
    }
    let read = |index| Contribution::read(&mut raw).map_err(|fault| at(index, fault));
    let all = (0..count).map(read).collect::<Outcome<_>>()?;
    raw.end().map(|()| all)
}

/// A fault as that of the contribution with this index.
pub fn at(index: usize, fault: Fault) -> Fault {
    match fault {
        Fault::Ceremony(check, _, text) => Fault::Ceremony(check, Some(index), text),
        Fault::Decode(_, text) => Fault::Ceremony("Format", Some(index), text),
        other => other,
    }
}

/// A number as the file holds it.
pub fn count(number: usize) -> [u8; 4] {
    (number as u32).to_le_bytes()
}

/// Exactly so many points of G1.
pub fn g1s(name: &'static str, raw: &[u8], count: usize) -> Outcome<Vec<G1Affine>> {
    list(Reader::new(name, raw), count, G1_SIZE, g1)
}

/// Exactly so many points of G2's curve.
pub fn g2s(name: &'static str, raw: &[u8], count: usize) -> Outcome<Vec<G2Affine>> {
    list(Reader::new(name, raw), count, G2_SIZE, g2)
}
