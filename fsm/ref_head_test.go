package fsm

import (
	"fmt"
	"testing"
	"time"
)

// TestHeadsAreBounded exceeds the limit per repository and then the global limits. The least recently pushed remotes
// must be evicted, and never the one that was just pushed to.
func TestHeadsAreBounded(t *testing.T) {
	s := newCurrentState()
	do := func(c Command) {
		t.Helper()
		c.At = s.Now().Add(time.Second)
		s, _ = Apply(s, s.Index()+1, 1, []Command{c})
		if err := s.Verify(); err != nil {
			t.Fatal(err)
		}
	}
	push := func(repo, ref string) {
		t.Helper()
		c := Commit{Repo: repo, CloneURL: "git://" + repo, SHA: ref, Ref: ref, Event: EventPush}
		do(Command{AddBuild: &AddBuild{Key: c.Key(), Commit: c}})
	}
	poll := func(repo string, n int) {
		t.Helper()
		c := &UpdateRefs{Repo: repo, CloneURL: "git://" + repo, Done: true}
		for i := range n {
			c.Heads = append(c.Heads, RefUpdate{Ref: fmt.Sprintf("refs/heads/b%05d", i), SHA: "1"})
		}
		do(Command{SeeHeads: c})
	}
	heads := func(repo string) (n int) {
		for range s.Heads(repo) {
			n++
		}
		return n
	}
	for i := range 11 {
		repo := fmt.Sprint("r", i)
		push(repo, "refs/heads/main")
		poll(repo, MaxRepoHeads+10)
		if n := heads(repo); n != MaxRepoHeads {
			t.Fatalf("%s has %d heads, want MaxRepoHeads", repo, n)
		}
	}
	if _, ok := s.Remote("r0"); ok || heads("r0") > 0 || heads("r1") != MaxRepoHeads {
		t.Errorf("r0 has %d heads and r1 has %d, want r0 evicted and r1 full", heads("r0"), heads("r1"))
	}
	push("r5", "refs/heads/one-more") // over the limit, so the head is ignored
	if heads("r5") != MaxRepoHeads {
		t.Errorf("r5 has %d heads, want MaxRepoHeads", heads("r5"))
	}

	tx := begin(s, s.Index()+1)
	for i := range maxRemotes {
		tx.setTime(s.Now().Add(time.Duration(i+1) * time.Second))
		b := &Build{Commit: Commit{
			Repo: fmt.Sprint("s", i), CloneURL: "git://s", SHA: "1", Ref: "refs/heads/main", Event: EventPush,
		}}
		tx.recordRepo(b)
		tx.recordHead(b, false)
	}
	s = tx.commit()
	if err := s.Verify(); err != nil {
		t.Error(err)
	}
	if _, ok := s.Remote("r10"); ok {
		t.Error("the least recently pushed remote was not evicted")
	}
	if _, ok := s.Remote("s0"); !ok {
		t.Error("a remote within the limit was evicted")
	}
}

func TestRequestKeepsTheRemote(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.block("node n1\npush acme/api aaaa forge=github\npush acme/api bbbb claim=1\n" +
		"assign 2.0 n1\nfinish 2.0 passed jobs=a head=bbbb contains=1")
	if r, _ := env.state.Remote("acme/api"); r.Forge != "github" {
		t.Errorf("the remote is %+v, want the webhook's", r)
	}
	for h := range env.state.Heads("acme/api") {
		if h.SHA != "bbbb" {
			t.Errorf("the head is %s, want the verified commit", h.SHA)
		}
	}
}
