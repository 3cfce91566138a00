//! Messages between members, and their encoding.
//!
//! A body is one [`Envelope`] and as many [`Update`]s as fit, each encoded with postcard. So every
//! message can carry updates (SWIM §4.1). A long view is split into several datagrams.
//!
//! No update begins with a zero byte. A later release can put one after the updates, and then its
//! own data, which this release ignores. A datagram with an unknown [`Message`] is dropped.

use protocol::member::State;
use serde::{Deserialize, Serialize};

use super::member::{Incarnation, MemberId, Profile, Status};

/// Sender, receiver and message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// Member id of the sender; never zero.
    pub from: MemberId,
    /// Member id of the receiver; None if only the address is known. A member with another id
    /// does not handle the message.
    pub to: Option<MemberId>,
    /// The message.
    pub message: Message,
}

/// A message, without the updates that it carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks for an ack.
    Ping {
        /// Sequence number; the ack repeats it.
        seq: u64,
    },
    /// Answers a ping, or forwards the ack of a [`Message::PingReq`].
    Ack {
        /// Sequence number of the request.
        seq: u64,
    },
    /// Asks a helper to ping another member.
    PingReq {
        /// Sequence number; the answer repeats it.
        seq: u64,
        /// Member to ping.
        target: MemberId,
    },
    /// Tells the requester that the target has not answered yet. It proves that the requester's
    /// network works (Lifeguard §IV-A).
    Nack {
        /// Sequence number of the [`Message::PingReq`].
        seq: u64,
    },
    /// Asks the receiver to add the sender. Carries an update about the sender.
    Join,
    /// Answers `Join`, with updates about the sender and other members.
    Welcome,
    /// Carries updates only.
    Gossip,
    /// Asks for the receiver's view if it differs from the sender's.
    SyncRequest {
        /// Hash of the sender's view.
        digest: u64,
    },
    /// Part of the sender's view.
    Sync {
        /// Whether the receiver must send its view, too.
        reply: bool,
    },
}

/// An update about one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// Member id; never zero.
    pub id: MemberId,
    /// State and incarnation.
    pub status: Status,
    /// The member that reported the suspicion. Required for [`State::Suspect`].
    pub accuser: Option<MemberId>,
    /// Profile, with the incarnation in which it was published: at most that of `status`.
    /// Required for [`State::Alive`], with the same incarnation.
    pub profile: Option<(Incarnation, Profile)>,
}

/// Why a body is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedBody {
    /// The bytes are not an envelope or update.
    #[error("cannot decode the message")]
    Undecodable,
    /// A member id is zero.
    #[error("the message contains a member id of zero")]
    ZeroId,
    /// An incarnation is too high, or the profile is newer than the state.
    #[error("the message contains an invalid incarnation")]
    Incarnation,
    /// An alive member without its profile, or a suspicion without its accuser.
    #[error("the message contains an incomplete update")]
    Incomplete,
    /// A name, address or tag is invalid.
    #[error("the message contains an invalid name, address or tag")]
    Profile,
}

/// Encodes a body of limited length.
#[derive(Debug)]
pub struct BodyWriter {
    bytes: Vec<u8>,
    max_bytes: usize,
}

impl BodyWriter {
    /// Starts with the envelope. The body can have `max_bytes`; every envelope fits.
    pub fn new(envelope: Envelope, max_bytes: usize) -> Self {
        Self { bytes: encode(&envelope), max_bytes }
    }

    /// Adds an update if it fits. Returns false if not.
    pub fn push(&mut self, update: &Update) -> bool {
        self.push_encoded(&update.encode())
    }

    /// Adds an update encoded by [`Update::encode`] if it fits. Returns false if not.
    pub(crate) fn push_encoded(&mut self, encoded: &[u8]) -> bool {
        let fits = self.bytes.len() + encoded.len() <= self.max_bytes;
        if fits {
            self.bytes.extend_from_slice(encoded);
        }
        fits
    }

    /// Returns the body.
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}

fn encode<T: Serialize>(item: &T) -> Vec<u8> {
    postcard::to_vec(item).expect("plain data of known shape encodes into memory")
}

/// Decodes a body. If any part is invalid, nothing is returned.
///
/// # Errors
/// See [`MalformedBody`].
pub fn decode_body(bytes: &[u8]) -> Result<(Envelope, Vec<Update>), MalformedBody> {
    let (envelope, mut rest): (Envelope, _) = take(bytes)?;
    check_ids([Some(envelope.from), envelope.to])?;
    let mut updates = Vec::new();
    while rest.first().is_some_and(|byte| *byte != 0) {
        let (update, after) = take::<Update>(rest)?;
        update.check()?;
        updates.push(update);
        rest = after;
    }
    Ok((envelope, updates))
}

fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), MalformedBody> {
    postcard::take_from_bytes(bytes).map_err(|_detail| MalformedBody::Undecodable)
}

fn check_ids(ids: impl IntoIterator<Item = Option<MemberId>>) -> Result<(), MalformedBody> {
    let any_zero = ids.into_iter().flatten().any(|id| id == MemberId(0));
    if any_zero { Err(MalformedBody::ZeroId) } else { Ok(()) }
}

impl Update {
    /// Encodes the update.
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn check(&self) -> Result<(), MalformedBody> {
        let Status { state, incarnation } = self.status;
        check_ids([Some(self.id), self.accuser])?;
        self.check_incarnations()?;
        let complete = match state {
            State::Alive => self.profile.as_ref().is_some_and(|(of, _)| *of == incarnation),
            State::Suspect => self.accuser.is_some(),
            State::Dead | State::Left => true,
        };
        if !complete {
            return Err(MalformedBody::Incomplete);
        }
        match &self.profile {
            Some((_, profile)) if !profile.is_valid() => Err(MalformedBody::Profile),
            Some(_) | None => Ok(()),
        }
    }

    fn check_incarnations(&self) -> Result<(), MalformedBody> {
        let Status { state, incarnation } = self.status;
        let believable = match state {
            State::Alive => incarnation <= Incarnation::MAX,
            State::Suspect | State::Dead | State::Left => incarnation.may_accuse(),
        };
        let ordered = self.profile.as_ref().is_none_or(|(of, _)| *of <= incarnation);
        if believable && ordered { Ok(()) } else { Err(MalformedBody::Incarnation) }
    }
}

#[cfg(test)]
mod tests {
    use protocol::member::{MAX_ADDRESS_BYTES, MAX_LABEL_BYTES, Tags};

    use super::super::member::MAX_NAME_BYTES;
    use super::*;
    use crate::codec::{MAX_DATAGRAM_BYTES, SEALED_OVERHEAD_BYTES};

    fn largest_profile() -> Profile {
        Profile {
            name: "n".repeat(MAX_NAME_BYTES),
            address: "[fdff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535".parse().unwrap(),
            tags: Tags {
                cluster: Some(u128::MAX),
                node: Some(u64::MAX),
                raft_address: "r".repeat(MAX_ADDRESS_BYTES),
                http_address: "h".repeat(MAX_ADDRESS_BYTES),
                role: "o".repeat(MAX_LABEL_BYTES),
                version: "v".repeat(MAX_LABEL_BYTES),
            },
        }
    }

    fn suspect(profile: Option<(Incarnation, Profile)>) -> Update {
        Update {
            id: MemberId(u64::MAX),
            status: Status::new(State::Suspect, Incarnation(Incarnation::MAX.0 - 1)),
            accuser: Some(MemberId(u64::MAX - 1)),
            profile,
        }
    }

    fn envelope(message: Message) -> Envelope {
        Envelope { from: MemberId(u64::MAX), to: Some(MemberId(u64::MAX)), message }
    }

    #[test]
    fn largest_update_fits_into_encrypted_datagram() {
        let target = MemberId(u64::MAX);
        let max_bytes = MAX_DATAGRAM_BYTES - SEALED_OVERHEAD_BYTES;
        let largest = envelope(Message::PingReq { seq: u64::MAX, target });
        let mut body = BodyWriter::new(largest, max_bytes);
        assert!(
            body.push(&suspect(Some((Incarnation(Incarnation::MAX.0 - 1), largest_profile()))))
        );
        assert!(body.finish().len() <= max_bytes);
    }

    #[test]
    fn body_is_decoded_and_stays_within_limit() {
        let max_bytes = 200;
        let mut body = BodyWriter::new(envelope(Message::Gossip), max_bytes);
        let pushed =
            std::iter::repeat_with(|| body.push(&suspect(None))).take_while(|fit| *fit).count();
        let bytes = body.finish();
        assert!(bytes.len() <= max_bytes && pushed > 2);
        let (read, updates) = decode_body(&bytes).unwrap();
        assert_eq!(read, envelope(Message::Gossip));
        assert_eq!(updates, vec![suspect(None); pushed]);
    }

    #[test]
    fn data_of_a_later_release_is_ignored() {
        let mut body = BodyWriter::new(envelope(Message::Gossip), MAX_DATAGRAM_BYTES);
        assert!(body.push(&suspect(None)) && body.push_encoded(b"\0later"));
        assert_eq!(decode_body(&body.finish()).unwrap().1, [suspect(None)]);
    }

    fn alive(incarnation: u64, of: u64) -> Update {
        Update {
            id: MemberId(1),
            status: Status::new(State::Alive, Incarnation(incarnation)),
            accuser: None,
            profile: Some((Incarnation(of), largest_profile())),
        }
    }

    #[test]
    fn invalid_updates_are_rejected_with_reason() {
        let dead_at = |incarnation| Update {
            status: Status::new(State::Dead, Incarnation(incarnation)),
            accuser: None,
            ..suspect(None)
        };
        let port_zero = Profile { address: "10.0.0.1:0".parse().unwrap(), ..largest_profile() };
        let long_name = Profile { name: "n".repeat(65), ..largest_profile() };
        for (update, expected) in [
            (alive(3, 3), Ok(())),
            (alive(3, 2), Err(MalformedBody::Incomplete)),
            (alive(3, 4), Err(MalformedBody::Incarnation)),
            (Update { profile: None, ..alive(3, 3) }, Err(MalformedBody::Incomplete)),
            (Update { accuser: None, ..suspect(None) }, Err(MalformedBody::Incomplete)),
            (Update { accuser: Some(MemberId(0)), ..suspect(None) }, Err(MalformedBody::ZeroId)),
            (alive(Incarnation::MAX.0, Incarnation::MAX.0), Ok(())),
            (alive(Incarnation::MAX.0 + 1, 1), Err(MalformedBody::Incarnation)),
            (dead_at(Incarnation::MAX.0 - 1), Ok(())),
            (dead_at(Incarnation::MAX.0), Err(MalformedBody::Incarnation)),
            (suspect(Some((Incarnation(1), port_zero))), Err(MalformedBody::Profile)),
            (suspect(Some((Incarnation(1), long_name))), Err(MalformedBody::Profile)),
        ] {
            let mut body = BodyWriter::new(envelope(Message::Gossip), MAX_DATAGRAM_BYTES);
            assert!(body.push(&update));
            assert_eq!(decode_body(&body.finish()).map(|_| ()), expected, "{update:?}");
        }
    }
}
