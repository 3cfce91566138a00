// One attempt of the client: its endpoint, its request, and what the answer means.

package outrigger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const maxWaitingQueries = 128

const handshakeAdvice = ". The TLS handshake has failed: give the node a certificate with --http-certificate, " +
	"and name its authority in SSL_CERT_FILE. In a network that you trust, write http://%s, which sends a token as plain text"

// All clients share these. Queries that wait have their own connections, so that they never hold up
// other requests. Each of them takes a place first.
var (
	transport        = newTransport(256)
	waitingTransport = newTransport(maxWaitingQueries)
	waitingPlaces    = make(chan struct{}, maxWaitingQueries)
)

// Unlike http.DefaultClient, a transport uses no proxy and follows no redirect.
func newTransport(connections int) *http.Transport {
	return &http.Transport{
		MaxConnsPerHost:       connections,
		MaxIdleConnsPerHost:   connections,
		IdleConnTimeout:       20 * time.Second,
		ExpectContinueTimeout: 500 * time.Millisecond,
		TLSHandshakeTimeout:   10 * time.Second,
		DialContext:           (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
	}
}

type endpoint struct {
	url.URL
	mayBeProxy bool
}

func (c *Client) endpoints() (urls []endpoint, err error) {
	nodes := strings.Join(c.Nodes, ",")
	if len(c.Nodes) == 0 {
		nodes = "127.0.0.1:6003,127.0.0.1:6013,127.0.0.1:6023"
	}
	for _, node := range strings.Split(nodes, ",") {
		if node = strings.TrimSpace(node); node == "" {
			continue
		}
		shown := node[strings.LastIndex(node, "@")+1:] // Without the password.
		isURL := strings.Contains(node, "://")
		if !isURL {
			node = "http://" + node
		}
		u, err := url.Parse(node)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
			u.RawQuery+u.Fragment != "" || strings.Contains(u.Path, "@") {
			return nil, fmt.Errorf("invalid endpoint %q: use host:port or http://host:port", shown)
		}
		// A secret goes over a network in plain text only if the address says http://.
		if hasSecret := c.Token != "" || u.User != nil; hasSecret && !isURL && !isLoopback(u.Hostname()) {
			u.Scheme = "https"
		}
		urls = append(urls, endpoint{*u, isURL})
	}
	if urls == nil {
		return nil, errors.New("no endpoints: name at least one node, as host:port")
	}
	return urls, nil
}

// Any other name can lead to another machine tomorrow, so it is not looked up.
func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

type reply struct {
	result       []byte
	index        uint64 // The header Outrigger-Index.
	outcome      string // Empty if there is a result.
	detail       string
	status       int // 0 unless a node answered.
	isFinal      bool
	isRejected   bool // By a proxy. Another endpoint may work.
	needsSession bool // The session has expired, and no attempt was applied.
}

func (r reply) unpack() ([]byte, error) {
	switch r.outcome {
	case "":
		return r.result, nil
	case "refused":
		return nil, refusal(r.detail, r.isFinal)
	case "committed", "applied":
		return nil, Committed(r.detail)
	}
	return nil, Unknown(r.detail)
}

// post sends a request once. The reply tells the outcome of this attempt.
func (c *Client) post(ctx context.Context, node endpoint, call call, limit time.Duration) reply {
	var connections, handshakes uint32
	trace := &httptrace.ClientTrace{
		GotConn:           func(httptrace.GotConnInfo) { atomic.AddUint32(&connections, 1) },
		TLSHandshakeStart: func() { atomic.AddUint32(&handshakes, 1) },
	}
	fail := func(err error) reply {
		failed := reply{outcome: "unknown", detail: fmt.Sprintf("%s: %v", node.Host, err)}
		if atomic.LoadUint32(&connections) == 0 {
			failed.outcome = "refused"
			if atomic.LoadUint32(&handshakes) > 0 {
				failed.detail += fmt.Sprintf(handshakeAdvice, node.Host)
			}
		}
		return failed
	}
	pool, afterIndex := transport, ""
	if call.afterIndex != nil {
		pool, afterIndex = waitingTransport, fmt.Sprint("&after_index=", *call.afterIndex)
		select { // Before the limit starts: to wait here is no fault of the node.
		case waitingPlaces <- struct{}{}:
			defer func() { <-waitingPlaces }()
		case <-ctx.Done():
			return fail(ctx.Err())
		}
	}
	ctx, cancel := context.WithTimeout(httptrace.WithClientTrace(ctx, trace), limit)
	defer cancel()
	node.Path = strings.TrimRight(node.Path, "/") + "/v1/" + call.route
	// The node stops a little earlier, so that its answer still arrives.
	node.RawQuery = fmt.Sprintf("timeout_ms=%d%s", limit.Milliseconds()*9/10+1, afterIndex)
	if call.maxStale != nil {
		node.RawQuery += fmt.Sprint("&max_stale_ms=", call.maxStale.Milliseconds())
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, node.String(), bytes.NewReader(call.body))
	if err != nil {
		return fail(err)
	}
	for name, values := range call.session {
		request.Header[name] = values
	}
	if password, _ := node.User.Password(); node.User != nil {
		request.SetBasicAuth(node.User.Username(), password)
	} else if c.Token != "" {
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Token))
	}
	// If a server refuses a body while it is sent, the answer can get lost. So ask first.
	if len(call.body) > largeBodyBytes {
		request.Header.Set("Expect", "100-continue")
	}
	response, err := pool.RoundTrip(request)
	if err != nil {
		return fail(err)
	}
	defer response.Body.Close()
	result, err := io.ReadAll(response.Body)
	if err != nil {
		return fail(err)
	}
	index, err := strconv.ParseUint(response.Header.Get("Outrigger-Index"), 10, 64)
	answered := replyOf(node, call.route, response.StatusCode, result, err == nil)
	answered.index = index
	return answered
}

// A proxy's own page can have any status. So a result needs the header Outrigger-Index. A new session
// has no index, and the caller knows it by its body.
func replyOf(node endpoint, route string, status int, body []byte, hasIndex bool) reply {
	isFinal := status < 500
	switch {
	case status == 200 && hasIndex, status == 201 && route == "sessions":
		return reply{status: status, isFinal: true, result: body}
	case status == 204 && hasIndex: // From a node of 0.1.22, which also sends 202 for 504.
		return reply{status: status, isFinal: true, outcome: "committed", detail: "it is no longer kept"}
	case status < 300, status == 408, status == 421, status == 429:
		isFinal = false
	}
	var problem struct {
		Outcome, Detail string
		Index           uint64
	}
	// A result can look like a problem.
	if status != 200 && json.Unmarshal(body, &problem) == nil && problem.Outcome != "" {
		// With these, "unknown" only means an earlier attempt. But a proxy can have made one.
		if (status == 408 || status == 421 || status == 503) && !node.mayBeProxy {
			problem.Outcome = "refused"
		} else if status == 424 && problem.Index > 0 {
			problem.Outcome = "committed"
		}
		return reply{status: status, isFinal: isFinal, outcome: problem.Outcome, detail: problem.Detail}
	}
	foreign := reply{isFinal: status == 413, outcome: "unknown"}
	foreign.detail = fmt.Sprintf("%s: status %d %s, not from Outrigger", node.Host, status, http.StatusText(status))
	if status == 200 {
		foreign.detail += ", or a proxy has removed the header Outrigger-Index"
	}
	// Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
	isNotForwarded := status == 401 || status == 407 || status == 413 || status == 429
	if isNotForwarded || isFinal && route != "submit" {
		foreign.outcome, foreign.isRejected = "refused", isFinal
	}
	return foreign
}
