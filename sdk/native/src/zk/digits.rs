//! The signed digits of half a scalar (`scalars.rs`).
//!
//! A digit of c bits is at least -2^(c-1) and below 2^(c-1). Adding 2^(c-1) in every window once
//! resolves all carries: each digit is then its window's bits less 2^(c-1).

use super::scalars::Half;

/// Bits of all windows together.
pub const BITS: usize = 128;

/// A division of the bits into windows of 3 to 16 bits. The lowest window is a widest one.
#[derive(Clone, Copy)]
pub struct Windows {
    width: usize,
    /// So many of the lowest windows have one more bit.
    wider: usize,
    /// The highest bit of every window.
    centres: u128,
}

impl Windows {
    /// Windows of this width. The highest has the bits that are left.
    pub const fn of_width(width: usize) -> Self {
        Self::new(width, 0)
    }

    /// So many windows, whose widths differ by one bit at most.
    pub const fn evenly(count: usize) -> Self {
        Self::new(BITS / count, BITS % count)
    }

    const fn new(width: usize, wider: usize) -> Self {
        let mut windows = Self {
            width,
            wider,
            centres: 0,
        };
        let mut index = 0;
        while index < windows.count() {
            index += 1;
            windows.centres |= 1 << (windows.start(index) - 1);
        }
        windows
    }

    /// How many windows there are.
    pub const fn count(&self) -> usize {
        (BITS - self.wider).div_ceil(self.width)
    }

    /// How many bits lie below this window.
    const fn start(&self, index: usize) -> usize {
        let wider = if index < self.wider {
            index
        } else {
            self.wider
        };
        let start = index * self.width + wider;
        if start < BITS { start } else { BITS }
    }

    /// The window with this index, which is below `count`.
    #[inline]
    pub fn at(&self, index: usize) -> Window {
        let start = self.start(index);
        let width = self.start(index + 1) - start;
        Window {
            start: start as u32,
            width,
            centre: 1 << (width - 1),
            mask: (1 << width) - 1,
        }
    }

    /// Prepares a half for reading its digits in these windows.
    pub fn digits(&self, half: Half) -> Digits {
        // no bit is lost: a half is small enough to leave room for the centres
        let sum = self.centres.wrapping_add_signed(half.value());
        Digits([sum as u64, (sum >> 64) as u64])
    }
}

/// The bits of one digit.
#[derive(Clone, Copy)]
pub struct Window {
    start: u32,
    /// How many bits it has.
    pub width: usize,
    centre: i32,
    mask: i32,
}

/// A half plus the centres of all windows. Two words need less alignment than a `u128`.
#[derive(Clone, Copy)]
pub struct Digits([u64; 2]);

impl Digits {
    /// The digit in one of the windows that it was prepared for.
    #[inline(always)]
    pub fn get(&self, window: Window) -> i32 {
        let [low, high] = self.0.map(u128::from);
        // nothing wraps; these forms only leave the overflow checks out of the hottest loops
        let bits = (low | high << 64).wrapping_shr(window.start) as i32 & window.mask;
        bits.wrapping_sub(window.centre)
    }
}

#[cfg(test)]
mod tests {
    use ark_bn254::Fr;
    use ark_ff::AdditiveGroup;

    use super::*;
    use crate::zk::scalars::halves;
    use crate::zk::scalars::tests::{LONGEST_HALVES, scalars, stream};

    #[test]
    fn digits_make_up_the_half_again() {
        let mut all = LONGEST_HALVES.to_vec();
        all.extend(scalars(50, &mut stream()).iter().flat_map(halves));
        let uniform = (3..=16).map(Windows::of_width);
        for windows in uniform.chain((8..=42).map(Windows::evenly)) {
            for half in &all {
                let digits = windows.digits(*half);
                let mut sum = Fr::ZERO;
                for window in (0..windows.count()).rev().map(|index| windows.at(index)) {
                    let digit = digits.get(window);
                    assert!(window.width <= windows.at(0).width);
                    assert!(digit.unsigned_abs() <= 1 << (window.width - 1));
                    sum = sum * Fr::from(1u64 << window.width) + Fr::from(digit);
                }
                assert_eq!(sum, Fr::from(half.value()), "{}", windows.count());
            }
        }
    }
}
