//! Loads the dumps in `tests/released`, as they are or with their times moved to a few minutes ago. Times
//! are found by their values, so no code of today's formats touches a dump.

use std::path::Path;
use std::time::UNIX_EPOCH;

use data_encoding::HEXLOWER;
use latchkey_harness::redis::RedisServer;
use serde_json::Value;

/// How long the keys and tokens of a dump are kept.
const KEPT_S: u64 = 90 * 24 * 3_600;
const US: u64 = 1_000_000;

pub(super) struct Dump {
    /// Its operators' tokens, the prefix of its keys, and when it was written.
    pub(super) about: Value,
    pub(super) text: String,
}

/// When a dump was written, and by how much it moves, in s.
#[derive(Clone, Copy)]
struct Shift(u64, i64);

impl Dump {
    pub(super) fn unchanged(release: &str, file: &str) -> Self {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(release);
        let [about, text] =
            ["tokens.json", file].map(|it| std::fs::read_to_string(folder.join(it)).unwrap());
        let about =
            serde_json::from_str::<Value>(&about).unwrap()[file.split('.').next().unwrap()].take();
        Self { about, text }
    }

    /// With its times moved. That spoils what is sealed, signed or chained, so it only suits releases
    /// before 0.3.0.
    pub(super) fn read(release: &str, file: &str) -> Self {
        let Self { about, text } = Self::unchanged(release, file);
        let written_s = about["written_s"].as_u64().unwrap();
        let minutes =
            (UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() - written_s.cast_signed()) / 60;
        let shift = Shift(written_s, (minutes - 3) * 60);
        let part = |part: &str| {
            let digits = part.trim_start_matches("\\x");
            match HEXLOWER.decode(digits.as_bytes()) {
                Ok(bytes) => {
                    part[..part.len() - digits.len()].to_owned()
                        + &HEXLOWER.encode(&shift.binary(&bytes))
                }
                Err(_) => String::from_utf8(shift.decimal(part.as_bytes())).unwrap(),
            }
        };
        Self { about, text: text.split('\'').map(part).collect::<Vec<_>>().join("'") }
    }

    pub(super) fn in_sqlite(&self, file: &Path) -> String {
        rusqlite::Connection::open(file).unwrap().execute_batch(&self.text).unwrap();
        format!("sqlite:{}", file.display())
    }

    pub(super) async fn in_redis(&self) -> RedisServer {
        let redis = RedisServer::start(&[]).await;
        self.fill(&redis).await;
        redis
    }

    /// Each line is a command, with tabs between its words.
    pub(super) async fn fill(&self, redis: &RedisServer) {
        let bytes = |word: &str| match word.strip_prefix("X'") {
            Some(digits) => HEXLOWER.decode(digits.trim_end_matches('\'').as_bytes()).unwrap(),
            None => word.into(),
        };
        for line in self.text.lines() {
            redis
                .ask::<()>(redis::Cmd::new().arg(line.split('\t').map(bytes).collect::<Vec<_>>()))
                .await;
        }
    }
}

impl Shift {
    /// Moves `number` if it is a timestamp of the dump, in fractions of a second.
    fn time(self, number: u64, per_s: u64) -> Option<u64> {
        let is_time =
            [self.0, self.0 + KEPT_S].iter().any(|it| (number / per_s).abs_diff(*it) < 100_000);
        is_time.then(|| number.wrapping_add_signed(self.1 * per_s.cast_signed()))
    }

    fn decimal(self, text: &[u8]) -> Vec<u8> {
        let moved = |word| {
            let number = str::from_utf8(word).ok()?.parse().ok()?;
            [1, 1_000, US].into_iter().find_map(|per_s| self.time(number, per_s))
        };
        let words = text.chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric());
        words
            .flat_map(|word| moved(word).map_or_else(|| word.to_vec(), |it| it.to_string().into()))
            .collect()
    }

    /// Times have eight bytes: varints in records, and big-endian in the names of statistics and the log.
    /// Only the bytes of the dump are searched: on some days, a part of a moved time looks like a time.
    fn binary(self, bytes: &[u8]) -> Vec<u8> {
        let varint = |it: u64| {
            std::array::from_fn(|at| (it >> (7 * at)) as u8 & 0x7f | u8::from(at < 7) << 7)
        };
        let mut moved = self.decimal(bytes);
        for (at, &eight) in bytes.array_windows::<8>().enumerate() {
            let (small, big) = (
                eight.iter().rfold(0, |sum, it| sum << 7 | u64::from(it & 0x7f)),
                u64::from_be_bytes(eight),
            );
            let name =
                self.time(big, 1).or(self.time(!big, US).map(|it| !it)).map(u64::to_be_bytes);
            let in_record = self.time(small, US).filter(|_| varint(small) == eight).map(varint);
            if let Some(time) = in_record.or(name) {
                moved[at..at + 8].copy_from_slice(&time);
            }
        }
        moved
    }
}
