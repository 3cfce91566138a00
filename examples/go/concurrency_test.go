package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"counter/outrigger"
)

// clientOf starts a node whose answers come from a function, each with its index.
func clientOf(t *testing.T, answerTo func(r *http.Request, body string) (answer, uint64)) *outrigger.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		next, index := answerTo(r, string(body))
		if next == drop {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Outrigger-Index", fmt.Sprint(index))
		w.WriteHeader(next.status)
		io.WriteString(w, next.body)
	}))
	t.Cleanup(server.Close)
	return &outrigger.Client{Nodes: []string{server.Listener.Addr().String()}, Timeout: time.Minute}
}

// together calls a function in so many goroutines. It returns a function that waits for them.
func together(count int, call func(i int)) (wait func()) {
	var group sync.WaitGroup
	group.Add(count)
	for i := 0; i < count; i++ {
		go func(i int) {
			defer group.Done()
			call(i)
		}(i)
	}
	return group.Wait
}

func TestCommandsShareOneSessionAndASlowOneHoldsItsWindow(t *testing.T) {
	var sessions, others, isReleased int32
	windowIsFull := make(chan struct{})
	client := clientOf(t, func(r *http.Request, body string) (answer, uint64) {
		sequence, _ := strconv.Atoi(r.Header.Get("Outrigger-Sequence"))
		acked, _ := strconv.Atoi(r.Header.Get("Outrigger-Acked-Below"))
		switch {
		case r.URL.Path == "/v1/sessions":
			atomic.AddInt32(&sessions, 1)
			return opened, 0
		case body == "last":
			return answer{200, fmt.Sprint(sequence, acked)}, 0
		case sequence-acked >= 1024 || acked > 1 && atomic.LoadInt32(&isReleased) == 0:
			t.Errorf("sequence %d, acknowledged below %d", sequence, acked)
		}
		if sequence == 1 {
			<-windowIsFull
			atomic.StoreInt32(&isReleased, 1)
		} else if atomic.AddInt32(&others, 1) == 1023 {
			close(windowIsFull)
		}
		return answer{200, body}, 0
	})
	together(1100, func(i int) { expect(t, client.Submit, fmt.Sprint(i), fmt.Sprint(i)) })()
	expect(t, client.Submit, "last", "1101 1101")
	if sessions != 1 {
		t.Errorf("%d sessions", sessions)
	}
}

func TestOnlyCommandsThatWereNotAppliedMoveToOneNewSession(t *testing.T) {
	var sessions, attempts int32
	isSent, isExpired := make(chan struct{}), make(chan struct{})
	client := clientOf(t, func(r *http.Request, body string) (answer, uint64) {
		switch session := r.Header.Get("Outrigger-Session"); {
		case session == "":
			return answer{201, fmt.Sprintf(`{"session":"s%d","ttl_ms":1000000}`, atomic.AddInt32(&sessions, 1))}, 0
		case body == "first" || session != "s1":
			return answer{200, session}, 0
		case body == "dropped" && atomic.AddInt32(&attempts, 1) == 1:
			close(isSent)
			<-isExpired
			return drop, 0
		}
		return problem(410, "unknown"), 0
	})
	expect(t, client.Submit, "first", "s1")
	wait := together(1, func(int) { expectError[outrigger.Unknown](t, client, "dropped", "why") })
	<-isSent
	together(20, func(int) { expect(t, client.Submit, "other", "s2") })()
	close(isExpired)
	wait()
	expect(t, client.Submit, "later", "s2")
}

func TestQueryAfterAnIndexReturnsTheNextIndex(t *testing.T) {
	client := clientOf(t, func(r *http.Request, body string) (answer, uint64) {
		return answer{200, r.FormValue("after_index")}, uint64(len(body)) << 51
	})
	if result, index, err := client.QueryAfter(context.Background(), []byte("q"), 7); string(result) != "7" || index != 1<<51 {
		t.Error(result, index, err)
	}
}

func TestOnlyTheFirstAttemptOfAQueryMayBeStale(t *testing.T) {
	limits := make(chan string, 2)
	client := clientOf(t, func(r *http.Request, _ string) (answer, uint64) {
		if limits <- r.FormValue("max_stale_ms"); len(limits) == 1 {
			return problem(504, "refused"), 0
		}
		return answer{200, "new"}, 1
	})
	result, err := client.QueryRecent([]byte("q"), 5*time.Second)
	if first, second := <-limits, <-limits; string(result) != "new" || first != "5000" || second != "" {
		t.Error(result, err, first, second)
	}
}

func TestWatchReportsChangesAlsoAfterFailuresAndAtOtherIndexes(t *testing.T) {
	steps := []struct {
		after  uint64
		answer answer
		index  uint64
	}{
		{0, answer{200, ""}, 5}, {5, answer{200, ""}, 5}, {5, answer{200, ""}, 6},
		{6, drop, 0}, {6, problem(503, "refused"), 0}, {6, answer{200, "a"}, 7},
		{7, problem(424, "unknown"), 0}, {7, answer{200, "b"}, 2},
		{2, answer{200, "a"}, 1 << 51}, {1 << 51, problem(422, "refused"), 0},
		{0, answer{200, "c"}, 1},
	}
	var asked int32
	client := clientOf(t, func(r *http.Request, _ string) (answer, uint64) {
		step := steps[atomic.AddInt32(&asked, 1)-1]
		if after := r.FormValue("after_index"); after != fmt.Sprint(step.after) {
			t.Errorf("after %s, expected %d", after, step.after)
		}
		return step.answer, step.index
	})
	seen := ""
	err := client.Watch(context.Background(), nil, func(result []byte) error {
		seen += string(result) + ","
		return nil
	})
	if seen != ",a,b,a," || err != outrigger.Refused("why") {
		t.Error(seen, err)
	}
	if err := client.Watch(context.Background(), nil, func([]byte) error { return io.EOF }); err != io.EOF {
		t.Error(err)
	}
}

func TestWatchesHoldUpNoOtherRequestAndTheirContextStopsThem(t *testing.T) {
	var waiting int32
	areBusy := make(chan struct{})
	client := clientOf(t, func(r *http.Request, _ string) (answer, uint64) {
		if r.FormValue("after_index") == "" {
			return answer{200, fmt.Sprint(atomic.LoadInt32(&waiting))}, 1
		} else if atomic.AddInt32(&waiting, 1) == 128 {
			close(areBusy)
		}
		<-r.Context().Done()
		return drop, 0
	})
	ctx, stop := context.WithCancel(context.Background())
	wait := together(300, func(int) {
		if err := client.Watch(ctx, nil, nil); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	<-areBusy
	expect(t, client.Query, "", "128")
	stop()
	wait()
}
