//! Connects raft and gossip on one machine: raft announces itself and reads the view.

use std::sync::Arc;

use member::swim::Output;
use member::view::view_of;
use protocol::member::Tags;
use raft::peer::gossip_link::{ROLE, gossip_members};
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;

use super::World;
use super::event::{Event, Part};
use super::queue::MS;

/// Returns the address of a machine's raft, as announced to other nodes.
pub fn raft_address(slot: usize) -> String {
    format!("10.0.0.{}:6004", slot + 1)
}

impl World {
    /// Announces raft's tags to gossip, and passes new members from gossip to raft.
    pub fn sync_with_gossip(&mut self, slot: usize) {
        let (process, now) = (self.raft_of(slot), self.now);
        let pause = self.rng.random_range(100 * MS..400 * MS);
        self.at(pause, Event::GossipLink(process));
        let here = &mut self.slots[slot];
        let member_start = here.starts[Part::Member as usize];
        if here.paused(Part::Member, now).is_some() || here.member.is_none() {
            return;
        }
        let Some(raft) = &mut here.raft else { return };
        let news = (member_start, here.cluster);
        if raft.announced != Some(news) {
            let tags = Tags {
                cluster: here.cluster,
                node: Some(here.node.0),
                raft_address: raft_address(slot),
                http_address: String::new(),
                role: ROLE.to_owned(),
                version: String::new(),
            };
            if raft.announced.is_none_or(|(start, ..)| start != member_start) {
                raft.view_version = 0;
            }
            raft.announced = Some(news);
            self.call_member(slot, |swim, _| {
                swim.set_tags(tags);
                swim.cancel_leave();
                Output::default()
            });
        }
        let here = &mut self.slots[slot];
        let (Some(raft), Some(member)) = (&mut here.raft, &here.member) else { return };
        if raft.view_version != member.swim.view_version() {
            raft.view_version = member.swim.view_version();
            let known = gossip_members(&view_of(&member.swim), here.cluster);
            self.send_to_entries(slot, EntriesEvent::GossipMembers(Arc::new(known)));
        }
    }
}
