package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// parseVoterInput parses fields of the form "ID:FLAGS", such as "a:v+ b:nr c:.d". The first node is the leader, and
// earlier nodes have longer uptime. The flags are:
//
//	v  voter          +  alive           r  ready       w  witness
//	n  non-voter      d  long dead       c  caught up   x  role no-voter
//	.  neither        s  just stopped    b  lagging     z  in zone z
//	l  leaving        a  unreachable     i  believes it is in the configuration
//	o  outdated
func parseVoterInput(text string) voterInput {
	in := voterInput{MaxVoters: 5, DeadVoterAfter: time.Minute}
	for i, field := range strings.Fields(text) {
		id, flags, _ := strings.Cut(field, ":")
		m := candidate{ID: id, State: Alive, Started: time.Unix(int64(i), 0)}
		for _, f := range flags {
			switch f {
			case 'v', 'n':
				in.Servers = append(in.Servers, server{ID: id, Voter: f == 'v'})
			case 'd':
				m.State, m.GoneFor = Dead, time.Hour
			case 's':
				m.State, m.GoneFor = Stopped, time.Second
			case 'r':
				m.Ready, m.CaughtUp = true, true
			case 'c':
				m.CaughtUp = true
			case 'l':
				m.Leaving = true
			case 'w':
				m.Role = RoleVoterOnly
			case 'x':
				m.Role = RoleNoVoter
			case 'z':
				m.Zone = "z"
			case 'i':
				m.InConfig = true
			case 'a':
				m.Excluded = true
			case 'o':
				m.Outdated = true
			case 'b':
				m.Lagging = true
			}
		}
		in.Members = append(in.Members, m)
		if i == 0 {
			in.Self = id
		}
	}
	return in
}

func TestDecide(t *testing.T) {
	for _, tc := range []struct{ name, in, want string }{
		{"alone", "a:v+", "none"},
		{"second node: add a standby", "a:v+ b:.+", "add b"},
		{"two nodes keep one voter", "a:v+ b:nr", "none"},
		{"no-voter is not a standby", "a:v+ b:.x", "none"},
		{"a stopped standby is replaced", "a:v+ b:ns c:.+", "add c"},
		{"third node: add a non-voter", "a:v+ b:.+ c:.+", "add b"},
		{"third node: add a second non-voter", "a:v+ b:n+ c:.+", "add c"},
		{"no promotion until both are ready", "a:v+ b:nr c:n+", "none"},
		{"both are ready", "a:v+ b:nr c:nr", "promote b"},
		{"an outdated node does not count", "a:v+ b:nr c:.o", "none"},
		{"an outdated node is not added", "a:v+ b:.o c:.+ d:.+", "add c"},
		{"an outdated non-voter is not promoted", "a:v+ b:v+ c:nro d:.+", "add d"},
		{"an outdated voter is replaced", "a:v+ b:v+ c:vo d:nr", "remove c"},
		{"two voters grow to three", "a:v+ b:v+ c:nr", "promote c"},
		{"third node dies before promotion", "a:v+ b:v+ c:nd", "demote b"},
		{"third node is unreachable", "a:v+ b:v+ c:.a", "demote b"},
		{"six nodes keep three voters", "a:v+ b:v+ c:v+ d:.+ e:.+ f:.+", "none"},
		{"seventh node: add a non-voter", "a:v+ b:v+ c:v+ d:.+ e:.+ f:.+ g:.+", "add d"},
		{"three to five waits for a pair", "a:v+ b:v+ c:v+ d:nr e:n+ f:.+ g:.+", "none"},
		{"four to five", "a:v+ b:v+ c:v+ d:v+ e:nr f:.+ g:.+", "promote e"},
		{"five voters stay when another node dies", "a:v+ b:v+ c:v+ d:v+ e:v+ f:.d g:.+", "none"},
		{"an unreachable node is never added", "a:v+ b:.d c:.a d:nr", "none"},
		{"witness is preferred", "a:v+ b:.+ c:.w", "add c"},
		{"same zone as a voter", "a:vz b:.z c:.", "add b"},
		{"zones", "a:v b:. c:.z", "add c"},
		{"no-voter does not count", "a:v+ b:.x c:nr", "none"},
		{"no-voter is skipped", "a:v+ b:.x c:.+ d:.+", "add c"},
		{"voter becomes no-voter", "a:v+ b:v+ c:vx", "remove c"},
		{"voter just stopped", "a:v+ b:v+ c:vs d:.+", "none"},
		{"dead voter without a spare", "a:v+ b:v+ c:vd", "none"},
		{"dead voter with a spare", "a:v+ b:v+ c:vd d:.+", "add d"},
		{"spare is catching up", "a:v+ b:v+ c:vd d:n+", "none"},
		{"spare never catches up", "a:v+ b:v+ c:vd d:nb e:.+", "add e"},
		{"lagging non-voter without an alternative", "a:v+ b:nr c:nb", "none"},
		{"spare is ready", "a:v+ b:v+ c:vd d:nr", "remove c"},
		{"spare is promoted", "a:v+ b:v+ d:nr", "promote d"},
		{"two of five dead, the others suffice", "a:v+ b:v+ c:v+ d:vd e:vd", "remove d"},
		{"second dead voter is removed", "a:v+ b:v+ c:v+ e:vd", "remove e"},
		{"two of five dead, one spare", "a:v+ b:v+ c:v+ d:vd e:vd f:nr", "remove d"},
		{"a voter leaves", "a:v+ b:v+ c:vl", "remove c"},
		{"two of three voters remain", "a:v+ b:v+", "demote b"},
		{"leaving leader transfers leadership", "a:vl b:v+ c:v+", "transfer a"},
		{"only voter leaves: successor is added", "a:vl b:.+", "add b"},
		{"only voter leaves: successor is promoted", "a:vl b:nr", "promote b"},
		{"only voter leaves: successor becomes leader", "a:vl b:v+", "transfer a"},
		{"only voter leaves: successor removes it", "b:v+ a:vl", "remove a"},
		{"leaving non-voter that has not caught up", "a:v+ b:nl", "remove b"},
		{"unneeded non-voter", "a:v+ b:v+ c:v+ d:nr", "remove d"},
		{"unneeded non-voter that has not caught up", "a:v+ b:v+ c:v+ d:n+", "none"},
		{"dead unneeded non-voter", "a:v+ b:v+ c:v+ d:nd", "remove d"},
		{"node missed its removal", "a:v+ b:v+ c:v+ d:.i", "add d"},
		{"four healthy voters in six nodes", "a:v+ b:v+ c:v+ d:v+ e:.+ f:.+", "remove d"},
	} {
		got := decide(parseVoterInput(tc.in))
		text := strings.TrimSpace(string(got.Kind) + " " + got.ID)
		if text != tc.want {
			t.Errorf("%s: %q: got %q (%s), want %q", tc.name, tc.in, text, got.Reason, tc.want)
		}
	}
}

// TestDecideNeverLosesTheMajority simulates clusters whose nodes fail, return and leave. No change may cost the
// quorum, and once the events stop, the voter set must converge to a healthy odd size.
func TestDecideNeverLosesTheMajority(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 9).Draw(t, "nodes")
		in := voterInput{Self: "n0", MaxVoters: 5, DeadVoterAfter: time.Minute, Servers: []server{{ID: "n0", Voter: true}}}
		for i := range n {
			in.Members = append(in.Members, candidate{ID: fmt.Sprintf("n%d", i), State: Alive, Started: time.Unix(int64(i), 0),
				Role: rapid.SampledFrom([]Role{RoleAny, RoleAny, RoleAny, RoleVoterOnly, RoleNoVoter}).Draw(t, "role")})
		}
		in.Members[0].Role = RoleAny
		for range rapid.IntRange(0, 30).Draw(t, "events") {
			i := rapid.IntRange(0, n-1).Draw(t, "node")
			before := in.Members[i]
			switch rapid.SampledFrom([]string{"die", "live", "leave", "step", "step", "step"}).Draw(t, "event") {
			case "die":
				if i > 0 && !before.Leaving {
					in.Members[i].State, in.Members[i].GoneFor = Dead, time.Hour
				}
			case "live":
				in.Members[i].State, in.Members[i].GoneFor = Alive, 0
			case "leave":
				in.Members[i].Leaving = i > 0
			}
			if alive, voters := countVoters(in); alive < voters/2+1 {
				in.Members[i] = before // the leader would have stepped down
			}
			catchUpAll(in)
			in = applyStep(t, in)
		}
		for i := 0; ; i++ {
			catchUpAll(in)
			next := applyStep(t, in)
			if len(next.Servers) == len(in.Servers) && decide(in).Kind == changeNone {
				break
			}
			if in = next; i > 40 {
				t.Fatalf("did not converge: %+v", in)
			}
		}
		alive, voters := countVoters(in)
		if len(in.Servers) == 1 && slices.ContainsFunc(in.Members[1:], candidate.eligible) {
			t.Fatalf("converged to one copy of the log: %+v", in)
		}
		if groups := groupVoters(in); alive == voters && voters%2 == 0 {
			t.Fatalf("converged to an even number of voters, %d, with target %d: %+v", voters, groups.target, in)
		}
		if groups := groupVoters(in); len(groups.dead) > 0 && voters%2 == 0 {
			t.Fatalf("converged to %d voters, including a dead one: %+v", voters, in)
		}
		if groups := groupVoters(in); groups.kept < groups.target && len(groups.dead) == 0 && alive == voters {
			t.Fatalf("converged to only %d of %d voters: %+v", groups.kept, groups.target, in)
		}
	})
}

func countVoters(in voterInput) (alive, voters int) {
	groups := groupVoters(in)
	return groups.aliveVoters(""), len(groups.voters)
}

// catchUpAll marks every live non-voter as caught up and ready.
func catchUpAll(in voterInput) {
	for i := range in.Members {
		m := &in.Members[i]
		m.Ready, m.CaughtUp = false, false
		for _, s := range in.Servers {
			if s.ID == m.ID && !s.Voter && m.alive() {
				m.Ready, m.CaughtUp = true, true
			}
		}
	}
}

func applyStep(t *rapid.T, in voterInput) voterInput {
	c := decide(in)
	next := in
	next.Servers = nil
	for _, s := range in.Servers {
		switch {
		case s.ID != c.ID:
		case c.Kind == changeRemove:
			continue
		case c.Kind == changePromote:
			s.Voter = true
		case c.Kind == changeDemote:
			s.Voter = false
		}
		next.Servers = append(next.Servers, s)
	}
	if c.Kind == changeAdd {
		next.Servers = append(next.Servers, server{ID: c.ID})
	}
	if alive, voters := countVoters(next); alive < voters/2+1 {
		t.Fatalf("%v leaves %d of %d voters alive: %+v", c, alive, voters, in)
	}
	return next
}
