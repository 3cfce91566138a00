//! Random numbers for one statement, which only the leader can make up and each copy can repeat.
//!
//! The key is drawn at the first number, so the log has none for a statement that needs none. A number
//! tells nothing about the others, because one statement can make the tokens of many customers.

use ring::digest::{Context, SHA256};
use ring::rand::{SecureRandom, SystemRandom};

pub(super) type Key = [u8; 32];

#[derive(Debug, Default)]
pub(crate) struct Secret {
    pub(crate) key: Option<Key>,
    drawn: u64,
    block: [u64; 4],
}

impl Secret {
    pub(crate) fn with(key: Option<Key>) -> Self {
        Self { key, ..Self::default() }
    }

    /// Copies of all releases must get the same numbers. `None` if the system has no random numbers.
    pub(super) fn draw(&mut self) -> Option<u64> {
        if self.key.is_none() {
            let mut key = Key::default();
            SystemRandom::new().fill(&mut key).ok()?;
            self.key = Some(key);
        }
        let place = usize::try_from(self.drawn % 4).ok()?;
        if place == 0 {
            let mut hash = Context::new(&SHA256);
            hash.update(self.key.as_ref()?);
            hash.update(&self.drawn.to_le_bytes());
            for (number, bytes) in self.block.iter_mut().zip(hash.finish().as_ref().as_chunks().0) {
                *number = u64::from_le_bytes(*bytes);
            }
        }
        self.drawn += 1;
        Some(self.block[place])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers are SHA-256 of the key and a counter, as `hashlib` of Python computes it.
    #[test]
    fn numbers_follow_from_the_key_and_each_new_secret_has_another() {
        let mut known = Secret::with(Some([0; 32]));
        let numbers = [(); 5].map(|()| known.draw().unwrap());
        assert_eq!([numbers[0], numbers[4]], [0x8c83_3bf2_1dce_342c, 0x78cb_c933_4e02_0559]);
        assert_ne!(Secret::default().draw(), Secret::default().draw());
    }
}
