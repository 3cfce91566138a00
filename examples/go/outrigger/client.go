// The client: sessions and retries.

package outrigger

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Client sends commands and queries to the cluster. It repeats a request until it has an answer, but
// a command is never applied twice. The zero value is ready to use. Create one client and keep it;
// goroutines can share it.
type Client struct {
	// Each is host:port or a URL, or several with commas. Always name a proxy by its URL, such as
	// https://user:password@proxy/path. Default: the local cluster.
	Nodes   []string
	Timeout time.Duration // Limit for a call, with all its retries. Default: 10 s.
	Token   string        // Nodes on other machines need it, and HTTPS.

	node  uint32 // Counts up when a node does not answer.
	mutex sync.Mutex
	idle  []session // Sessions without a command in progress.
	owner *Client   // Of the sessions. A copy of the client must not use them.
}

const (
	maxBodyBytes   = 1 << 20
	largeBodyBytes = 64 << 10
	manyClients    = 100
)

var clients uint64 // Those that have submitted a command.

type session struct {
	ID       string `json:"session"`
	TTLMs    int64  `json:"ttl_ms"`
	sequence uint64
	usedAt   time.Time
}

// Submit submits a command and returns its result. The error is [Refused], [Committed] or [Unknown].
func (c *Client) Submit(command []byte) ([]byte, error) {
	if err := checkSize(command); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(c.timeout())
	for {
		session, err := c.takeSession(deadline)
		if err != nil {
			return nil, Refused("not sent, no session was opened: " + err.Error())
		}
		session.sequence++
		sequence := strconv.FormatUint(session.sequence, 10)
		reply := c.send("submit", command, deadline, http.Header{
			"Outrigger-Session":     {session.ID},
			"Outrigger-Sequence":    {sequence},
			"Outrigger-Acked-Below": {sequence},
		})
		c.mutex.Lock()
		if reply.needsSession {
			c.idle = nil // The others are older.
		} else if reply.outcome != "unknown" && reply.status != 409 {
			session.usedAt = time.Now()
			c.idle = append(c.idle, session)
		}
		c.mutex.Unlock()
		if !reply.needsSession || session.sequence == 1 {
			return reply.unpack()
		}
	}
}

// Query sends a query and returns its result. The error is [Refused], or [Unknown] if no node
// answered. You can always repeat a query.
func (c *Client) Query(query []byte) ([]byte, error) {
	if err := checkSize(query); err != nil {
		return nil, err
	}
	reply := c.send("query", query, time.Now().Add(c.timeout()), nil)
	if !reply.isFinal {
		reply.outcome = "unknown"
	}
	return reply.unpack()
}

func checkSize(body []byte) error {
	if len(body) > maxBodyBytes {
		return Refused(fmt.Sprintf("too large: %d bytes; the limit is %d", len(body), maxBodyBytes))
	}
	return nil
}

func (c *Client) timeout() time.Duration {
	if c.Timeout > 0 {
		return c.Timeout
	}
	return 10 * time.Second
}

// takeSession returns a session for one command. Each command in progress has its own session, so
// that commands do not wait for each other.
func (c *Client) takeSession(deadline time.Time) (taken session, err error) {
	c.mutex.Lock()
	if c.owner != c {
		c.owner, c.idle = c, nil
		if atomic.AddUint64(&clients, 1) == manyClients {
			log.Printf("%d Outrigger clients have each opened a session: create one Client and keep it", manyClients)
		}
	}
	if last := len(c.idle) - 1; last >= 0 {
		taken, c.idle = c.idle[last], c.idle[:last]
	}
	c.mutex.Unlock()
	// An older session may have expired.
	if time.Since(taken.usedAt).Milliseconds() < taken.TTLMs/2 {
		return taken, nil
	}
	opened := c.send("sessions", nil, deadline, nil)
	if opened.outcome != "" {
		return session{}, errors.New(opened.detail)
	}
	taken = session{}
	if json.Unmarshal(opened.result, &taken) != nil || taken.ID == "" {
		return session{}, errors.New("not an Outrigger node")
	}
	return taken, nil
}

// send sends the same request to one node after another until the answer is final.
func (c *Client) send(route string, body []byte, deadline time.Time, session http.Header) reply {
	urls, err := c.endpoints()
	if err != nil {
		return reply{outcome: "refused", detail: err.Error(), isFinal: true}
	}
	body = append([]byte{}, body...)   // The transport can read it after the call has returned.
	limit := c.timeout() / 4           // So that a silent node does not use it all.
	known := reply{outcome: "refused"} // The outcome of the attempts so far.
	pause, rejections := 25*time.Millisecond, 0
	for {
		node := atomic.LoadUint32(&c.node)
		last := c.post(urls[node%uint32(len(urls))], route, body, session, limit)
		switch last.status {
		case 200, 201, 204, 413, 422: // These hold for earlier attempts, too.
			return last
		}
		last.needsSession = last.status == 410 && known.outcome == "refused"
		if known.outcome == "refused" || last.outcome != "refused" && known.outcome != "committed" {
			known = last
		}
		if last.isRejected {
			rejections++
		}
		if last.isFinal = last.isFinal || rejections == len(urls); last.isFinal {
			if session != nil {
				last.outcome = known.outcome
			}
			return last
		}
		atomic.CompareAndSwapUint32(&c.node, node, node+1)
		if time.Until(deadline) < pause+limit {
			return known
		}
		time.Sleep(pause)
		if pause < time.Second {
			pause *= 2
		}
	}
}
