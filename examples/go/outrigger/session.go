// The sequence numbers of a client's session.

package outrigger

import (
	"sync"
	"time"
)

const sessionWindow = 1024 // So many commands of a session can be in progress.

type session struct {
	ID    string `json:"session"`
	TTLMs int64  `json:"ttl_ms"`

	mutex      sync.Mutex
	usedAt     time.Time
	isRetired  bool
	last       uint64
	ackedBelow uint64                   // The lowest sequence number that is in progress, or the next one.
	ended      map[uint64]bool          // Above ackedBelow.
	waiting    map[uint64]chan struct{} // Sequence numbers beyond the window.
}

func newSession() *session {
	return &session{usedAt: time.Now(), ackedBelow: 1, ended: map[uint64]bool{}, waiting: map[uint64]chan struct{}{}}
}

// isUsable reports whether it can take new commands. An older session may have expired.
func (s *session) isUsable() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return !s.isRetired && time.Since(s.usedAt).Milliseconds() < s.TTLMs/2
}

// begin returns the next sequence number, as soon as it is within the window.
func (s *session) begin() (sequence, ackedBelow uint64) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.last++
	if sequence = s.last; sequence >= s.ackedBelow+sessionWindow {
		turn := make(chan struct{})
		s.waiting[sequence] = turn
		s.mutex.Unlock()
		<-turn
		s.mutex.Lock()
	}
	return sequence, s.ackedBelow
}

// end moves the window. A retired session gets no new commands. Those in progress stay in it: in
// another session, they could be applied twice.
func (s *session) end(sequence uint64, retire bool) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.usedAt, s.isRetired = time.Now(), s.isRetired || retire
	for s.ended[sequence] = true; s.ended[s.ackedBelow]; s.ackedBelow++ {
		delete(s.ended, s.ackedBelow)
		if turn := s.waiting[s.ackedBelow+sessionWindow]; turn != nil {
			delete(s.waiting, s.ackedBelow+sessionWindow)
			close(turn)
		}
	}
}
