//! Conversion from 16 to 8 kHz behind a steep low-pass filter.

/// Halves the rate of one continuous signal. It passes up to 3.7 kHz, and lowers all above 4.35 kHz by 74 dB.
///
/// It is an elliptic half-band filter: the mean of two chains of all-pass sections, one for each sample of a pair. It delays
/// speech by about one sample, so it can be put into a running stream. [`Resampler`](crate::Resampler) is not steep enough.
pub(crate) struct Decimator {
    earlier: [AllPass; 3],
    later: [AllPass; 3],
}

impl Decimator {
    pub fn new() -> Decimator {
        Decimator {
            earlier: EARLIER.map(AllPass::new),
            later: LATER.map(AllPass::new),
        }
    }

    /// The output for the next two samples.
    pub fn convert(&mut self, [earlier, later]: [f32; 2]) -> f32 {
        (filter(&mut self.earlier, earlier) + filter(&mut self.later, later)) / 2.0
    }
}

/// A first-order all-pass section.
struct AllPass {
    coefficient: f32,
    last_input: f32,
    last_output: f32,
}

impl AllPass {
    const fn new(coefficient: f32) -> AllPass {
        AllPass {
            coefficient,
            last_input: 0.0,
            last_output: 0.0,
        }
    }
}

fn filter(chain: &mut [AllPass], input: f32) -> f32 {
    let mut sample = input + OFFSET;
    for section in chain {
        section.last_output =
            section.coefficient * (sample - section.last_output) + section.last_input;
        section.last_input = sample;
        sample = section.last_output;
    }
    sample
}

// The design of order 13 whose transition band is 4 % of the input's rate.
const EARLIER: [f32; 3] = [0.240_270_36, 0.641_122_3, 0.934_482_2];
const LATER: [f32; 3] = [0.068_204_07, 0.448_676_23, 0.799_997_57];
/// Keeps silence from decaying to subnormal numbers, which are slow.
const OFFSET: f32 = 1e-10;
