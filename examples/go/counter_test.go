package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"counter/outrigger"
)

// ---- The state machine ----

// echo returns commands and queries as they are, and counts them.
type echo struct{ Counts map[string]int }

func (e *echo) Apply(command []byte, _ *outrigger.Entry) (any, error) {
	fmt.Println("hello")
	e.Counts[string(command)]++
	return command, nil
}

func (e *echo) Query([]byte) (any, error) { return e.Counts, nil }

type dice struct{}

func (*dice) Apply(_ []byte, entry *outrigger.Entry) (any, error) {
	first, second := entry.Random().Intn(1000), entry.Random().Intn(1000)
	return []any{entry.Index, entry.TimeMs, entry.Session, first, second}, nil
}

func (*dice) Query([]byte) (any, error) { panic("broken") }

type forgetful struct {
	dice
	Accounts map[string]*struct{ balance int }
}

// The test starts itself as the program.
func TestMain(m *testing.M) {
	switch os.Getenv("TEST_PROGRAM") {
	case "counter":
		main()
	case "echo":
		outrigger.Run(&echo{Counts: map[string]int{}})
	case "echo-without-map":
		outrigger.Run(&echo{})
	case "dice":
		outrigger.Run(&dice{})
	case "forgetful":
		outrigger.Run(&forgetful{})
	case "store":
		outrigger.Register(registered{})
		outrigger.Run(&store{})
	case "tally":
		outrigger.Run(&tally{})
	case "script":
		outrigger.Run(&script{})
	case "callback":
		outrigger.Run(&struct {
			dice
			Done func()
		}{})
	default:
		os.Exit(m.Run())
	}
}

type program struct {
	t       *testing.T
	command *exec.Cmd
	stdin   io.WriteCloser
	answers *json.Decoder
	stderr  bytes.Buffer
	id      float64
	index   int // Of the last entry that the method at has sent.
}

func start(t *testing.T, name string) *program {
	p := &program{t: t, command: exec.Command(os.Args[0])}
	p.command.Env = append(os.Environ(), "TEST_PROGRAM="+name)
	p.command.Stderr = &p.stderr
	p.stdin, _ = p.command.StdinPipe()
	stdout, _ := p.command.StdoutPipe()
	p.answers = json.NewDecoder(stdout)
	if err := p.command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.end() })
	return p
}

// end closes standard input and returns the exit status.
func (p *program) end() int {
	p.stdin.Close()
	p.command.Wait()
	return p.command.ProcessState.ExitCode()
}

// ask sends a request, without its id, and checks the answer.
func (p *program) ask(request, expected string) {
	p.t.Helper()
	p.id++
	fmt.Fprintf(p.stdin, "{\"id\":%v,%s\n", p.id, request[1:])
	var answer, wanted map[string]any
	if err := p.answers.Decode(&answer); err != nil {
		p.end()
		p.t.Fatalf("%.200s: %v\n%s", request, err, &p.stderr)
	}
	if err := json.Unmarshal([]byte(expected), &wanted); err != nil {
		p.t.Fatal(err)
	}
	wanted["id"] = p.id
	if !reflect.DeepEqual(answer, wanted) {
		p.t.Errorf("%.200s: answer %.200v, expected %.200v", request, answer, wanted)
	}
}

func (p *program) apply(command, result string) {
	p.t.Helper()
	entry := fmt.Sprintf(`{"index":5,"time_ms":99,"session":"8","command":%s}`, command)
	request := `{"op":"apply","entries":[` + entry + `],"upto":{"index":9,"term":1}}`
	p.ask(request, `{"results":[`+result+`]}`)
}

const (
	hello    = `{"op":"hello","protocol":[1,1],"cluster":"7","node":"1","dir":"/"}`
	greeting = `{"max_line_bytes":16777216,"compare":"json","can":["events","timers"]}`
)

func TestCounterAddsNumbersAndRefusesOtherCommands(t *testing.T) {
	counter := outrigger.NewSimulation(&Counter{})
	expect(t, counter.Submit, "5", "5")
	expect(t, counter.Submit, "-2", "3")
	for _, bad := range []string{"x", "", "1.5", "9999999999999999999"} {
		expectRefusal(t, counter, bad, "not a number")
	}
	counter.Restart()
	expect(t, counter.Query, "", "3")
}

func TestCounterSpeaksTheProtocol(t *testing.T) {
	counter := start(t, "counter")
	counter.ask(hello, greeting)
	counter.apply(`"5"`, `"5"`)
	counter.apply(`"-2"`, `"3"`)
	counter.apply(`{"base64":"/w=="}`, `{"refused":"not a number"}`)
	counter.ask(`{"op":"apply","entries":[]}`, `{"results":[]}`)
	counter.ask(`{"op":"query","query":""}`, `{"result":"3"}`)
	counter.ask(`{"op":"later"}`, `{}`)
	if status := counter.end(); status != 0 || counter.stderr.Len() > 0 {
		t.Errorf("status %d: %s", status, &counter.stderr)
	}
}

func TestNewProcessRestoresTheSnapshot(t *testing.T) {
	file := fmt.Sprintf("%q", filepath.Join(t.TempDir(), "state"))
	old, fresh := start(t, "echo"), start(t, "echo")
	old.apply(`"a"`, `"a"`)
	old.ask(`{"op":"snapshot","file":`+file+`}`, `{"file":true}`)
	fresh.apply(`"b"`, `"b"`)
	fresh.ask(`{"op":"restore","file":`+file+`,"applied":{"index":5,"term":1}}`, `{}`)
	fresh.ask(`{"op":"query","query":""}`, `{"result":"{\"a\":1}"}`)
	fresh.ask(`{"op":"restore","state":{"Counts":{}}}`, `{}`)
	fresh.ask(`{"op":"query","query":""}`, `{"result":"{}"}`)
}

func TestCommandsAreTextOrBytesOfAnyLength(t *testing.T) {
	program := start(t, "echo")
	long, _ := json.Marshal(map[string][]byte{"base64": bytes.Repeat([]byte{255}, 1<<20)})
	for _, command := range []string{`"é <\u2028> \r\n"`, `{"base64":"/w=="}`, string(long)} {
		program.apply(command, command)
	}
	program.end()
	if printed := program.stderr.String(); printed != "hello\nhello\nhello\n" {
		t.Errorf("standard error: %q", printed)
	}
}

func TestEntryHasTheSameRandomNumbersOnEveryNode(t *testing.T) {
	for range [2]int{} {
		program := start(t, "dice")
		program.ask(hello, greeting)
		program.apply(`""`, `"[5,99,\"8\",136,544]"`)
	}
}

func TestPanicEndsTheProgram(t *testing.T) {
	for name, message := range map[string]string{
		"callback":  "func(), which cannot be saved; keep it outside of the machine\n",
		"dice":      "panic: broken\n",
		"forgetful": "panic: the field balance of struct { balance int } would not be saved; export it\n",
	} {
		program := start(t, name)
		io.WriteString(program.stdin, `{"id":1,"op":"query","query":""}`+"\n")
		status, printed := program.end(), program.stderr.String()
		if status != 1 || !strings.HasSuffix(printed, message) || !strings.Contains(printed, ".go:") {
			t.Errorf("status %d: %s", status, printed)
		}
	}
}

func TestPanicOfTheRuntimeNamesItsCommand(t *testing.T) {
	program := start(t, "echo-without-map")
	io.WriteString(program.stdin, `{"id":1,"op":"apply","entries":[{"index":7,"command":"a"}]}`+"\n")
	var answer struct {
		Entry int
		Error string
	}
	err := program.answers.Decode(&answer)
	if err != nil || answer.Entry != 7 || !strings.Contains(answer.Error, "nil map") || program.end() != 1 {
		t.Errorf("%v, %+v", err, answer)
	}
}

// ---- The client ----

type answer struct {
	status int // 0: drops the connection.
	body   string
}

var (
	opened = answer{201, `{"session":"000000000000000d","ttl_ms":3600000}`}
	drop   = answer{}
)

// The only body that comes without an index.
const proxyPage = "<html>"

func problem(status int, outcome string) answer {
	return answer{status, fmt.Sprintf(`{"outcome":%q,"detail":"why"}`, outcome)}
}

type node struct {
	mutex    sync.Mutex
	answers  []answer // The last one is repeated.
	requests []string
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n.mutex.Lock()
	defer n.mutex.Unlock()
	request := []string{r.URL.Path[4:], r.Header.Get("Outrigger-Sequence"), string(body)}
	n.requests = append(n.requests, strings.Join(request, " "))
	next := n.answers[0]
	if len(n.answers) > 1 {
		n.answers = n.answers[1:]
	}
	if next == drop {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Location", "/v1/elsewhere")
	if next.body != proxyPage {
		w.Header().Set("Outrigger-Index", "1")
	}
	w.WriteHeader(next.status)
	io.WriteString(w, next.body)
}

// serve starts a node that gives these answers. Returns its address.
func serve(t *testing.T, answers ...answer) (*node, string) {
	node := &node{answers: answers}
	server := httptest.NewServer(node)
	t.Cleanup(server.Close)
	return node, server.Listener.Addr().String()
}

func expect(t *testing.T, call func([]byte) ([]byte, error), request, result string) {
	t.Helper()
	if got, err := call([]byte(request)); err != nil || string(got) != result {
		t.Errorf("%s: %q, %v; expected %q", request, got, err, result)
	}
}

func TestDroppedConnectionIsRetriedWithTheSameSequenceNumber(t *testing.T) {
	node, address := serve(t, opened,
		drop, problem(503, "unknown"), answer{200, "5"}, answer{200, "6"}, drop, answer{200, "7"})
	client := outrigger.Client{Nodes: []string{address}}
	expect(t, client.Submit, "+5", "5")
	expect(t, client.Submit, "+1", "6")
	expect(t, client.Query, "?", "7")
	expected := []string{
		"sessions  ", "submit 1 +5", "submit 1 +5", "submit 1 +5", "submit 2 +1",
		"query  ?", "query  ?",
	}
	if !reflect.DeepEqual(node.requests, expected) {
		t.Errorf("%q", node.requests)
	}
}

func TestClientFindsALiveNode(t *testing.T) {
	_, dead := serve(t, drop)
	_, live := serve(t, opened, answer{200, "5"})
	client := outrigger.Client{Nodes: []string{dead, live}}
	expect(t, client.Submit, "+5", "5")
}

func TestOutcomeDecidesTheError(t *testing.T) {
	for _, c := range []struct {
		answer   answer
		expected error
	}{
		{problem(422, "refused"), outrigger.Refused("why")},
		{problem(503, "unknown"), outrigger.Refused("why (the cluster is unavailable)")}, // No earlier attempt was applied.
		{problem(202, "committed"), outrigger.Committed("why")},
		{answer{204, ""}, outrigger.Committed("it is no longer kept")},
		{problem(410, "unknown"), outrigger.Unknown("why")},
		{answer{424, `{"outcome":"unknown","detail":"why","index":7}`}, outrigger.Committed("why")},
		{problem(504, "unknown"), outrigger.Unknown("why")},
	} {
		c := c
		t.Run(fmt.Sprint(c.answer.status), func(t *testing.T) {
			t.Parallel()
			_, address := serve(t, opened, c.answer)
			client := outrigger.Client{Nodes: []string{address}, Timeout: 8 * time.Second}
			if _, err := client.Submit([]byte("x")); err != c.expected {
				t.Errorf("%T: %v; expected %T", err, err, c.expected)
			}
		})
	}
}

func TestCommandWithoutASessionIsNotSent(t *testing.T) {
	_, address := serve(t, drop)
	client := outrigger.Client{Nodes: []string{address}, Timeout: 100 * time.Millisecond}
	var refused outrigger.Refused
	if _, err := client.Submit([]byte("x")); !errors.As(err, &refused) || !errors.Is(err, outrigger.ErrUnavailable) {
		t.Errorf("%T: %v", err, err)
	}
	var unknown outrigger.Unknown
	if _, err := client.Query([]byte("x")); !errors.As(err, &unknown) {
		t.Errorf("%T: %v", err, err)
	}
}

func TestRefusalOfTheProgramIsNoOutage(t *testing.T) {
	_, address := serve(t, opened, answer{422, `{"outcome":"refused","detail":"no seat (the cluster is unavailable)"}`})
	client := outrigger.Client{Nodes: []string{address}}
	if _, err := client.Submit([]byte("x")); err == nil || errors.Is(err, outrigger.ErrUnavailable) {
		t.Error(err)
	}
}

func expectError[E error](t *testing.T, client *outrigger.Client, command, text string) {
	t.Helper()
	_, err := client.Submit([]byte(command))
	if _, isRight := err.(E); !isRight || !strings.Contains(err.Error(), text) {
		t.Errorf("%T: %v; expected %q", err, err, text)
	}
}

func TestRejectionByAProxyIsRefusedAtOnce(t *testing.T) {
	for _, status := range []int{401, 413} {
		_, address := serve(t, opened, answer{status, "<html>"}, answer{200, "1"})
		expectError[outrigger.Refused](t, &outrigger.Client{Nodes: []string{address}}, "x", fmt.Sprint("status ", status))
	}
}

func TestErrorPageOfAProxyIsNoRefusalOfACommand(t *testing.T) {
	for _, page := range []answer{{302, ""}, {404, ""}, {410, ""}} {
		_, address := serve(t, page, opened, page, answer{200, "1"}, page, answer{401, ""})
		client := &outrigger.Client{Nodes: []string{address}}
		expectError[outrigger.Refused](t, client, "a", "no session was opened")
		expect(t, client.Submit, "b", "1")
		expectError[outrigger.Unknown](t, client, "c", "status 401")
	}
}

func TestPageOfAProxyIsNoResult(t *testing.T) {
	for _, page := range []answer{{200, proxyPage}, {201, proxyPage}, {204, proxyPage}} {
		_, address := serve(t, opened, page, answer{200, "1"}, page, answer{200, "2"}, page, answer{401, ""})
		client := &outrigger.Client{Nodes: []string{address}}
		expect(t, client.Submit, "a", "1")
		expect(t, client.Query, "?", "2")
		expectError[outrigger.Unknown](t, client, "b", "status 401")
	}
}

func TestFailedHandshakeSaysWhatToDo(t *testing.T) {
	_, address := serve(t, opened)
	client := &outrigger.Client{Nodes: []string{"https://" + address}}
	for client.Timeout = 50 * time.Millisecond; client.Timeout < time.Minute; client.Timeout *= 2 {
		if _, err := client.Query(nil); strings.Contains(err.Error(), "write http://"+address) {
			return
		}
	}
	t.Error("no error had the advice")
}

func TestProxyMayHaveSentTheCommandToAnotherNodeBefore(t *testing.T) {
	_, address := serve(t, opened, problem(503, "unknown"), answer{401, ""})
	expectError[outrigger.Unknown](t, &outrigger.Client{Nodes: []string{"http://" + address}}, "x", "status 401")
}

func TestReusedSequenceNumberIsRefusedAndEndsTheSession(t *testing.T) {
	_, address := serve(t, opened, problem(409, "refused"), opened, answer{200, "1"})
	client := &outrigger.Client{Nodes: []string{address}}
	expectError[outrigger.Refused](t, client, "a", "why")
	expect(t, client.Submit, "b", "1")
}

func TestRejectionOfARetryLeavesTheOutcomeUnknown(t *testing.T) {
	for _, first := range []answer{drop, {502, "<html>"}, {504, "{}"}} {
		_, address := serve(t, opened, first, problem(401, "refused"))
		expectError[outrigger.Unknown](t, &outrigger.Client{Nodes: []string{address}}, "x", "why")
	}
}

func TestExpiredSessionIsReplacedUnlessAnAttemptMayHaveBeenApplied(t *testing.T) {
	expired := problem(410, "unknown")
	_, address := serve(t, opened, answer{200, "1"}, expired, opened, answer{200, "2"}, drop, expired)
	client := &outrigger.Client{Nodes: []string{address}}
	expect(t, client.Submit, "a", "1")
	expect(t, client.Submit, "b", "2")
	expectError[outrigger.Unknown](t, client, "c", "why")
}

func TestCopyOfAClientHasItsOwnSession(t *testing.T) {
	_, address := serve(t, opened, answer{200, "1"}, opened, answer{200, "2"})
	client, copied := &outrigger.Client{Nodes: []string{address}}, &outrigger.Client{}
	expect(t, client.Submit, "a", "1")
	reflect.ValueOf(copied).Elem().Set(reflect.ValueOf(client).Elem()) // go vet forbids "=".
	expect(t, copied.Submit, "b", "2")
}

func TestLargeCommandIsRefusedBeforeItsBodyIsRead(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 0 {
			w.WriteHeader(413)
		} else {
			w.WriteHeader(opened.status)
		}
		io.WriteString(w, opened.body)
	}))
	defer server.Close()
	client := &outrigger.Client{Nodes: []string{server.URL}}
	expectError[outrigger.Refused](t, client, strings.Repeat("x", 1<<20), "status 413")
	expectError[outrigger.Refused](t, client, strings.Repeat("é", 1<<20), "too large")
}

func TestEndpointCanBeAURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Outrigger-Index", "1")
		io.WriteString(w, r.URL.Path+" "+r.Header.Get("Authorization"))
	}))
	defer server.Close()
	client := &outrigger.Client{Nodes: []string{server.URL + "/, "}, Token: "t\n"}
	expect(t, client.Query, "", "/v1/query Bearer t")
	client.Nodes[0] = "http://a:b%40@" + server.Listener.Addr().String() + "/raft/"
	expect(t, client.Query, "", "/raft/v1/query Basic YTpiQA==")
	client.Nodes[0] = "http://a:secret@localhost:x"
	expectError[outrigger.Refused](t, client, "x", `invalid endpoint "localhost:x"`)
}

func TestProxyOfTheDefaultTransportIsNotUsed(t *testing.T) {
	_, proxy := serve(t, answer{200, "proxy"})
	_, address := serve(t, answer{200, "node"})
	// Not HTTP_PROXY: Go ignores it for loopback addresses.
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	http.DefaultTransport = &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: proxy})}
	expect(t, (&outrigger.Client{Nodes: []string{address}}).Query, "", "node")
}
