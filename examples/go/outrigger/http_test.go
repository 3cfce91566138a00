package outrigger

import "testing"

func TestTokenReachesAnotherMachineInPlainTextOnlyIfTheAddressSaysSo(t *testing.T) {
	for _, c := range []struct{ node, token, scheme string }{
		{"node.test:6003", "t", "https"},
		{"127.0.0.1.test:6003", "t", "https"},
		{"192.0.2.1:6003", "t", "https"},
		{"ann:secret@node.test:6003", "", "https"},
		{"http://node.test:6003", "t", "http"},
		{"node.test:6003", "", "http"},
		{"localhost:6003", "t", "http"},
		{"127.8.9.1:6003", "t", "http"},
		{"[::1]:6003", "t", "http"},
	} {
		urls, err := (&Client{Nodes: []string{c.node}, Token: c.token}).endpoints()
		if err != nil || urls[0].Scheme != c.scheme {
			t.Errorf("%s: %v, %v; expected %s", c.node, urls, err, c.scheme)
		}
	}
}
