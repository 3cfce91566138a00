//! Keys and values, generated before the measurement.

use bytes::Bytes;
use rand::SeedableRng;
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::Xoshiro256PlusPlus;

use super::workload::Workload;

pub(super) const KEY_BYTES: usize = 24;

/// Keys and their values. The same workload gives the same data.
#[derive(Clone, Debug)]
pub struct Data {
    /// 24 bytes each, all different.
    pub keys: Vec<Bytes>,
    /// One value for each key: random letters and digits, which compress little.
    pub values: Vec<Bytes>,
}

impl Data {
    /// Generates the data of a workload.
    pub fn new(workload: &Workload) -> Self {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
        let key = |number| Bytes::from(format!("bench/{number:018}"));
        let value =
            |_number| Bytes::from(Alphanumeric.sample_string(&mut random, workload.value_bytes));
        Self {
            keys: (0..workload.key_count).map(key).collect(),
            values: (0..workload.key_count).map(value).collect(),
        }
    }
}
