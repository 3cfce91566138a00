// The client: sessions and retries.

package outrigger

import (
	"bytes"
	"context"
	"encoding/json"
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
// any number of goroutines can share it.
type Client struct {
	// Each is host:port or a URL, or several with commas. Always name a proxy by its URL, such as
	// https://user:password@proxy/path. Default: the local cluster.
	Nodes   []string
	Timeout time.Duration // Limit for a call, with all its retries. Default: 10 s.
	Token   string        // Nodes on other machines need it. With it, host:port means HTTPS, except for loopback.

	node    uint32 // Counts up when a node does not answer.
	mutex   sync.Mutex
	session *session // For new commands.
	opening *opening // Nil unless a goroutine is opening a session.
	owner   *Client  // Of the session. A copy of the client must not use it.
}

const (
	maxBodyBytes   = 1 << 20
	largeBodyBytes = 64 << 10
	manyClients    = 100
	watchPause     = 250 * time.Millisecond
)

var clients uint64 // Those that have submitted a command.

// opening is a request for a session. Its other fields are set when done is closed.
type opening struct {
	done    chan struct{}
	session *session
	failure reply
}

// call is a request, the same for all its attempts except for maxStale.
type call struct {
	route      string
	body       []byte
	session    http.Header
	afterIndex *uint64
	maxStale   *time.Duration
}

// Submit submits a command and returns its result. The error is [Refused], [Committed] or [Unknown].
func (c *Client) Submit(command []byte) ([]byte, error) {
	if err := checkSize(command); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(c.timeout())
	for {
		session, err := c.currentSession(deadline)
		if err != nil {
			return nil, err
		}
		sequence, ackedBelow := session.begin()
		if sequence > sessionWindow && time.Now().After(deadline) {
			session.end(sequence, false)
			return nil, refusal("not sent: too many commands are in progress", false)
		}
		reply := c.send(context.Background(), deadline, call{route: "submit", body: command, session: http.Header{
			"Outrigger-Session":     {session.ID},
			"Outrigger-Sequence":    {strconv.FormatUint(sequence, 10)},
			"Outrigger-Acked-Below": {strconv.FormatUint(ackedBelow, 10)},
		}})
		session.end(sequence, reply.needsSession || reply.outcome == "unknown" || reply.status == 409)
		if !reply.needsSession || sequence == 1 {
			return reply.unpack()
		}
	}
}

// Query sends a query and returns its result. The error is [Refused], or [Unknown] if no node
// answered. You can always repeat a query.
func (c *Client) Query(query []byte) ([]byte, error) {
	return c.query(context.Background(), call{body: query}).unpack()
}

// QueryRecent works like Query, but the result may miss the commands of the last maxStale. The node
// then answers from its own copy, even without a leader.
func (c *Client) QueryRecent(query []byte, maxStale time.Duration) ([]byte, error) {
	return c.query(context.Background(), call{body: query, maxStale: &maxStale}).unpack()
}

// QueryAfter waits for an entry after an index, and then works like Query. It also returns the index
// of the result. Start with 0, and continue with that index. Without a new entry, it returns after at
// most a quarter of the Timeout. If the context ends, it returns the error of the context.
func (c *Client) QueryAfter(ctx context.Context, query []byte, afterIndex uint64) (result []byte, index uint64, err error) {
	reply := c.query(ctx, call{body: query, afterIndex: &afterIndex})
	if ctx.Err() != nil {
		return nil, 0, ctx.Err()
	}
	if result, err = reply.unpack(); err != nil {
		return nil, 0, err
	}
	return result, reply.index, nil
}

// Watch calls changed with the result of a query now, and again when it has changed. It can skip
// results that last only a moment. While no node answers, it keeps trying. It returns when the
// context ends, the query is [Refused], or changed returns an error, and it returns that error.
func (c *Client) Watch(ctx context.Context, query []byte, changed func(result []byte) error) error {
	var last []byte
	var afterIndex uint64
	for isFirst := true; ; {
		result, index, err := c.QueryAfter(ctx, query, afterIndex)
		if isRefused(err) || err != nil && ctx.Err() != nil {
			return err
		} else if err != nil {
			sleep(ctx, watchPause)
			continue
		}
		afterIndex = index // Also if it is lower: the cluster can be a new one.
		if isFirst || !bytes.Equal(result, last) {
			isFirst, last = false, append(last[:0], result...)
			if err := changed(result); err != nil {
				return err
			}
		}
	}
}

func (c *Client) query(ctx context.Context, query call) reply {
	if err := checkSize(query.body); err != nil {
		return reply{outcome: "refused", detail: err.Error(), isFinal: true}
	}
	query.route = "query"
	reply := c.send(ctx, time.Now().Add(c.timeout()), query)
	if !reply.isFinal {
		reply.outcome = "unknown"
	}
	return reply
}

func sleep(ctx context.Context, pause time.Duration) {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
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

// currentSession returns the session that all commands share. They also share the request for it.
func (c *Client) currentSession(deadline time.Time) (*session, error) {
	for {
		c.mutex.Lock()
		if c.owner != c {
			c.owner, c.session, c.opening = c, nil, nil
			if atomic.AddUint64(&clients, 1) == manyClients {
				log.Printf("%d Outrigger clients have each opened a session: create one Client and keep it", manyClients)
			}
		}
		if session := c.session; session != nil && session.isUsable() {
			c.mutex.Unlock()
			return session, nil
		}
		isOwn := c.opening == nil
		if isOwn {
			c.opening = &opening{done: make(chan struct{})}
		}
		opening := c.opening
		c.mutex.Unlock()
		if isOwn {
			c.open(opening, deadline)
		}
		if <-opening.done; opening.session != nil {
			return opening.session, nil
		}
		// The request of an earlier command had an earlier deadline.
		if isOwn || opening.failure.isFinal || time.Until(deadline) < c.timeout()/4 {
			return nil, refusal("not sent, no session was opened: "+opening.failure.detail, opening.failure.isFinal)
		}
	}
}

func (c *Client) open(opening *opening, deadline time.Time) {
	opened, session := c.send(context.Background(), deadline, call{route: "sessions"}), newSession()
	if opened.outcome != "" {
		opening.failure = opened
	} else if json.Unmarshal(opened.result, session) != nil || session.ID == "" {
		opening.failure = reply{isFinal: true, detail: "not an Outrigger node"}
	} else {
		opening.session = session
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.session, c.opening = opening.session, nil
	close(opening.done)
}

// send sends the same request to one node after another until the answer is final.
func (c *Client) send(ctx context.Context, deadline time.Time, call call) reply {
	urls, err := c.endpoints()
	if err != nil {
		return reply{outcome: "refused", detail: err.Error(), isFinal: true}
	}
	call.body = append([]byte{}, call.body...) // The transport can read it after the call has returned.
	limit := c.timeout() / 4                   // So that a silent node does not use it all.
	known := reply{outcome: "refused"}         // The outcome of the attempts so far.
	pause, rejections := 25*time.Millisecond, 0
	for {
		node := atomic.LoadUint32(&c.node)
		last := c.post(ctx, urls[node%uint32(len(urls))], call, limit)
		call.maxStale = nil   // A query that breaks one copy must not break all.
		if ctx.Err() != nil { // That is no fault of the node.
			return last
		}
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
			if call.session != nil {
				last.outcome = known.outcome
			}
			return last
		}
		atomic.CompareAndSwapUint32(&c.node, node, node+1)
		if time.Until(deadline) < pause+limit {
			return known
		}
		sleep(ctx, pause)
		if pause < time.Second {
			pause *= 2
		}
	}
}
