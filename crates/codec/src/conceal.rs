//! Loss concealment for waveform codecs, after ITU-T G.711 Appendix I: the last pitch period is repeated and fades out.

use crate::rate::Rate;

#[derive(Debug)]
pub(crate) struct Concealer {
    per_ms: usize,
    /// The last `HISTORY_MS` of received audio.
    history: Vec<i16>,
    /// During a loss: the pitch period, and the number of samples generated.
    loss: Option<(usize, usize)>,
}

impl Concealer {
    pub fn new(rate: Rate) -> Concealer {
        Concealer {
            per_ms: rate.per_ms(),
            history: vec![0; HISTORY_MS * rate.per_ms()],
            loss: None,
        }
    }

    /// Takes received audio. After a loss, its start is cross-faded with the generated signal.
    pub fn received(&mut self, samples: &mut [i16]) {
        if let Some((period, position)) = self.loss.take() {
            let overlap = (OVERLAP_MS * self.per_ms).min(samples.len());
            for (index, sample) in samples.iter_mut().take(overlap).enumerate() {
                let share = index as f32 / overlap as f32;
                let generated = self.generated(period, position + index);
                *sample = (f32::from(*sample) * share + generated * (1.0 - share)) as i16;
            }
        }
        let length = self.history.len();
        self.history.extend_from_slice(samples);
        self.history.drain(..self.history.len() - length);
    }

    /// Appends so many generated samples.
    pub fn conceal(&mut self, count: usize, out: &mut Vec<i16>) {
        let (period, position) = self.loss.unwrap_or_else(|| (self.pitch(), 0));
        out.extend((position..position + count).map(|at| self.generated(period, at) as i16));
        self.loss = Some((period, position + count));
    }

    /// Full level for 10 ms, then 20 % less in each further 10 ms (§I.2.4).
    fn generated(&self, period: usize, position: usize) -> f32 {
        let gain = (1.2 - position as f32 / (50 * self.per_ms) as f32).clamp(0.0, 1.0);
        let sample = self
            .history
            .get(self.history.len() - period + position % period);
        f32::from(sample.copied().unwrap_or(0)) * gain
    }

    /// The lag, from 5 to 15 ms, at which the last 20 ms correlate best with the audio before (§I.2.3).
    fn pitch(&self) -> usize {
        let start = self.history.len() - 20 * self.per_ms;
        let recent = self.history.get(start..).unwrap_or_default();
        let score = |lag: usize| {
            let pairs = recent
                .iter()
                .zip(self.history.get(start - lag..).unwrap_or_default());
            let mut product = 0.0_f32;
            let mut energy = 1.0_f32;
            for (sample, earlier) in pairs {
                product += f32::from(*sample) * f32::from(*earlier);
                energy += f32::from(*earlier).powi(2);
            }
            product / energy.sqrt()
        };
        let scores = (5 * self.per_ms..=15 * self.per_ms).map(|lag| (score(lag), lag));
        scores
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .map_or(self.per_ms, |(_, lag)| lag)
    }
}

const HISTORY_MS: usize = 35;
const OVERLAP_MS: usize = 4;
