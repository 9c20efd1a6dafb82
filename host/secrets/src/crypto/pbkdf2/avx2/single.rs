//! Iterates one block with the lowest latency: the rounds run in general registers while the
//! vector units compute the message schedule.

use std::arch::x86_64::{
    _mm_add_epi64 as add, _mm_alignr_epi8 as align, _mm_extract_epi64 as extract, _mm_set_epi64x,
    _mm_slli_epi64 as shift_left, _mm_srli_epi64 as shift_right, _mm_xor_si128 as xor,
};
use std::hint::black_box;

use super::block::{Block, K, PADDING, unroll};

/// Applies `iterations` more HMACs to a block.
#[target_feature(enable = "avx2,bmi1,bmi2")]
#[inline(never)]
pub(super) fn iterate(block: &mut Block, iterations: u32) {
    for _ in 0..iterations {
        for state in block.key.iter() {
            compress(state, &mut block.last);
        }
        for (sum, last) in block.sum.iter_mut().zip(block.last.iter()) {
            *sum ^= last;
        }
    }
}

macro_rules! rotate {
    ($x:expr, $bits:literal) => {
        xor(shift_right::<$bits>($x), shift_left::<{ 64 - $bits }>($x))
    };
}

/// Replaces `digest` with the hash of a key block, whose state is `state`, followed by `digest`.
#[target_feature(enable = "avx2,bmi1,bmi2")]
#[inline(never)]
fn compress(state: &[u64; 8], digest: &mut [u64; 8]) {
    let pair = |words: &[u64], i: usize| {
        _mm_set_epi64x(words[2 * i + 1].cast_signed(), words[2 * i].cast_signed())
    };
    let words = |x| {
        [
            extract::<0>(x).cast_unsigned(),
            extract::<1>(x).cast_unsigned(),
        ]
    };
    let mut w = [_mm_set_epi64x(0, 0); 8];
    for i in 0..4 {
        (w[i], w[i + 4]) = (pair(digest, i), pair(&PADDING, i));
    }
    // Passing the schedule through memory is cheaper than extracting each word from its vector.
    let mut inputs = [[0; 2]; 8];
    for i in 0..8 {
        inputs[i] = words(add(w[i], pair(&K, i)));
    }
    let mut working = *state;
    for k in &K.as_chunks::<16>().0[1..] {
        black_box(&mut inputs);
        unroll!(i in [0 1 2 3 4 5 6 7] {
            let (x, y) = (align::<8>(w[(i + 1) % 8], w[i]), w[(i + 7) % 8]);
            let s0 = xor(xor(rotate!(x, 1), rotate!(x, 8)), shift_right::<7>(x));
            working = round(working, inputs[i][0]);
            let s1 = xor(xor(rotate!(y, 19), rotate!(y, 61)), shift_right::<6>(y));
            w[i] = add(add(add(w[i], s0), align::<8>(w[(i + 5) % 8], w[(i + 4) % 8])), s1);
            working = round(working, inputs[i][1]);
            inputs[i] = words(add(w[i], pair(k, i)));
        });
    }
    black_box(&mut inputs);
    unroll!(i in [0 1 2 3 4 5 6 7] {
        working = round(round(working, inputs[i][0]), inputs[i][1]);
    });
    for i in 0..8 {
        digest[i] = state[i].wrapping_add(working[i]);
    }
}

/// `input` is the sum of the round's constant and its word of the schedule.
#[inline(always)]
fn round([a, b, c, d, e, f, g, h]: [u64; 8], input: u64) -> [u64; 8] {
    let t1 = h
        .wrapping_add(input)
        .wrapping_add((e & f) ^ (!e & g))
        .wrapping_add(e.rotate_right(14) ^ e.rotate_right(18) ^ e.rotate_right(41));
    let next = t1
        .wrapping_add(((a ^ b) & (b ^ c)) ^ b)
        .wrapping_add(a.rotate_right(28) ^ a.rotate_right(34) ^ a.rotate_right(39));
    [next, a, b, c, d.wrapping_add(t1), e, f, g]
}
