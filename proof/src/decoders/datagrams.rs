//! Fuzz targets for gossip datagrams, plain and encrypted. The receiver is a member that knows
//! other members and waits for the answer to a probe.

use std::net::SocketAddr;

use member::codec::{Codec, MAX_DATAGRAM_BYTES};
use member::encryption::{Key, KeyRing, NONCE_BYTES};
use member::swim::message::{BodyWriter, Envelope, Message, Update, decode_body};
use member::swim::{Incarnation, MemberId, Profile, Settings, Start, Status, Swim};
use protocol::member::{State, Tags};

const CLUSTER: u128 = 7;
const ME: MemberId = MemberId(1);
/// Size of the header before each datagram: delay before it arrives, and its length.
const HEADER_BYTES: usize = 4;

fn keys(count: u8) -> KeyRing {
    KeyRing::new((0..count).map(|byte| Key::new(&[byte; 32])))
}

fn address(id: u64) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 6000 + u16::try_from(id % 1000).unwrap()))
}

fn profile(id: u64) -> Profile {
    let tags = Tags {
        cluster: Some(CLUSTER),
        node: Some(id),
        raft_address: format!("n{id}:6004"),
        role: "voter".to_owned(),
        ..Tags::default()
    };
    Profile { name: format!("n{id}"), address: address(id), tags }
}

fn swim(keys: KeyRing) -> Swim {
    Swim::new(Start {
        id: ME,
        incarnation: Incarnation(5),
        profile: profile(1),
        keys,
        settings: Settings::default(),
        seed: [3; 32],
        now_ms: 0,
    })
}

fn update(id: u64, state: State, incarnation: u64) -> Update {
    let accuser = (state == State::Suspect).then_some(MemberId(9));
    let profile = Some((Incarnation(incarnation), profile(id)));
    let status = Status::new(state, Incarnation(incarnation));
    Update { id: MemberId(id), status, accuser, profile }
}

fn body(from: u64, message: Message, updates: &[Update]) -> Vec<u8> {
    let envelope = Envelope { from: MemberId(from), to: Some(ME), message };
    let mut body = BodyWriter::new(envelope, MAX_DATAGRAM_BYTES);
    for update in updates {
        assert!(body.push(update));
    }
    body.finish()
}

/// Creates a member in a group of three.
fn member_of_three(keys: KeyRing) -> (Swim, Codec) {
    let codec = Codec::new(Some(CLUSTER), keys.clone());
    let mut swim = swim(keys);
    let news = [update(2, State::Alive, 3), update(3, State::Alive, 3)];
    let welcome = codec.encode(&body(2, Message::Welcome, &news), &[1; NONCE_BYTES]);
    swim.handle(1, address(2), &welcome);
    assert_eq!(swim.view().len(), 3);
    (swim, codec)
}

/// Splits the input into datagrams, each with its delay.
fn pieces(mut bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    std::iter::from_fn(move || {
        let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let [p0, p1, l0, l1] = *header;
        let length = usize::from(u16::from_le_bytes([l0, l1])).min(rest.len());
        let (piece, rest) = rest.split_at(length);
        bytes = rest;
        Some((u64::from(u16::from_le_bytes([p0, p1])), piece))
    })
}

fn with_header(pause_ms: u16, piece: &[u8]) -> Vec<u8> {
    let length = u16::try_from(piece.len()).unwrap().to_le_bytes();
    [&pause_ms.to_le_bytes()[..], &length, piece].concat()
}

/// Delivers the datagrams, from a known member or an unknown address. Returns whether the member
/// could decode at least one. Other members must be able to decode all answers.
fn take(mut swim: Swim, codec: &Codec, bytes: &[u8], wrap: impl Fn(&[u8]) -> Vec<u8>) -> bool {
    let (mut now_ms, mut understood) = (1, false);
    for (pause_ms, piece) in pieces(bytes) {
        now_ms += pause_ms;
        let datagram = wrap(piece);
        understood |= codec.decode(&datagram).is_ok_and(|body| decode_body(&body).is_ok());
        let outputs = [swim.tick(now_ms), swim.handle(now_ms, address(pause_ms % 4), &datagram)];
        for sent in outputs.iter().flat_map(|output| &output.send) {
            assert!(sent.bytes.len() <= MAX_DATAGRAM_BYTES);
            decode_body(&codec.decode(&sent.bytes).unwrap()).unwrap();
        }
        let own = swim.own_status();
        assert!(own.incarnation <= Incarnation::MAX);
        assert!(own.state == State::Alive, "other members have changed the own state");
    }
    understood
}

/// Sends datagrams unchanged to a member without keys.
pub(super) fn plain(bytes: &[u8]) -> bool {
    let (swim, codec) = member_of_three(KeyRing::default());
    take(swim, &codec, bytes, <[u8]>::to_vec)
}

/// Sends datagrams unchanged to a member with two keys.
pub(super) fn sealed(bytes: &[u8]) -> bool {
    let (swim, codec) = member_of_three(keys(2));
    take(swim, &codec, bytes, <[u8]>::to_vec)
}

/// Sends message bodies in valid datagrams. Also checks that decoded bodies can be encoded again.
pub(super) fn bodies(bytes: &[u8]) -> bool {
    for (_, body) in pieces(bytes) {
        let Ok((envelope, updates)) = decode_body(body) else { continue };
        let mut again = BodyWriter::new(envelope, usize::MAX);
        for update in &updates {
            assert!(again.push(update));
        }
        assert_eq!(decode_body(&again.finish()).unwrap(), (envelope, updates));
    }
    let (swim, codec) = member_of_three(KeyRing::default());
    take(swim, &codec, bytes, |body| codec.encode(body, &[0; NONCE_BYTES]))
}

fn messages() -> Vec<Vec<u8>> {
    let alive = update(4, State::Alive, 9);
    let all = [
        update(2, State::Suspect, 3),
        update(3, State::Dead, 3),
        update(1, State::Suspect, 5),
        update(5, State::Left, 2),
    ];
    vec![
        body(2, Message::Ping { seq: 7 }, &[]),
        body(2, Message::Ack { seq: 1 }, std::slice::from_ref(&alive)),
        body(3, Message::PingReq { seq: 4, target: MemberId(2) }, &all),
        body(3, Message::Nack { seq: 1 }, &[]),
        body(4, Message::Join, std::slice::from_ref(&alive)),
        body(4, Message::Welcome, &[alive]),
        body(2, Message::Gossip, &all),
        body(2, Message::SyncRequest { digest: 5 }, &[]),
        body(2, Message::Sync { reply: true }, &all),
    ]
}

/// Returns each message alone, then all of them with delays in between.
fn conversations(pieces: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let alone = pieces.iter().map(|piece| with_header(1, piece));
    let all =
        (0..).zip(pieces).flat_map(|(place, piece)| with_header(place * 400, piece)).collect();
    alone.chain([all]).collect()
}

fn wrapped(keys: KeyRing) -> Vec<Vec<u8>> {
    let codec = Codec::new(Some(CLUSTER), keys);
    messages().iter().map(|body| codec.encode(body, &[2; NONCE_BYTES])).collect()
}

pub(super) fn body_seeds() -> Vec<Vec<u8>> {
    conversations(&messages())
}

pub(super) fn plain_seeds() -> Vec<Vec<u8>> {
    conversations(&wrapped(KeyRing::default()))
}

pub(super) fn sealed_seeds() -> Vec<Vec<u8>> {
    conversations(&wrapped(keys(2)))
}
