//! The leader refuses commands while too many voters lack room.

use raft::pipeline::StageError;
use raft::pipeline::digest_entries::{EntriesEvent, Greeting};

use super::entries::submission;
use super::fixture::{Trio, greet};

#[test]
fn writes_are_refused_only_while_a_majority_lacks_room() {
    let mut trio = Trio::led_by_us();
    for (lacks, is_refused) in [
        ([true, false, false], false),
        ([false, true, true], true),
        ([false, false, true], false),
        ([true, true, true], true),
        ([false, false, false], false),
    ] {
        let [own, second, third] = lacks.map(|it| it.then(|| "the disk is full".to_owned()));
        trio.tell(EntriesEvent::LacksRoom(own));
        for (peer, lack_of_room) in [(2, second), (3, third)] {
            trio.tell(greet(peer, Greeting { lack_of_room, ..Greeting::default() }));
        }
        trio.pass(1);

        let (before, (write, mut answer)) = (trio.stage.raft().last(), submission("x".into()));
        trio.tell(write);
        let has_no_room =
            matches!(answer.try_recv(), Ok(Err(StageError::Final(error))) if error.is_no_room());
        assert_eq!(has_no_room, is_refused, "{lacks:?}");
        assert_eq!(trio.stage.raft().last() == before, is_refused, "{lacks:?}");
    }
}
