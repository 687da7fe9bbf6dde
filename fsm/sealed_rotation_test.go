package fsm

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// applyChecked applies one command, checks its error and the state's invariants, and returns the new state.
func applyChecked(t *testing.T, s *State, c Command, want error) *State {
	t.Helper()
	s, results := Apply(s, s.Index()+1, 1, []Command{c})
	if err := results[0].Err; !errors.Is(err, want) {
		t.Fatalf("entry %d: got error %v, want %v", s.Index(), err, want)
	}
	if err := s.Verify(); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestKeyRotationPhases(t *testing.T) {
	start := func(id string) Command {
		return Command{StartKeyRotation: &StartKeyRotation{ID: id, Nodes: []RotationNode{{ID: "a"}, {ID: "b"}, {ID: "c"}}}}
	}
	s := applyChecked(t, New(), start("1"), ErrVersionTooNew)
	s = applyChecked(t, s, Command{RaiseVersion: &RaiseVersion{Version: StateVersion}}, nil)
	s = applyChecked(t, s, start("1"), nil)
	update := func(c UpdateKeyRotation, want error) {
		t.Helper()
		c.Index += s.rotation.Index
		s = applyChecked(t, s, Command{UpdateKeyRotation: &c}, want)
	}
	update(UpdateKeyRotation{Phase: RotationActivating}, ErrInvalid) // no keys yet
	update(UpdateKeyRotation{Phase: RotationDistributing, Fingerprint: "f"}, nil)
	update(UpdateKeyRotation{Phase: RotationActivating, Index: 1}, ErrRotationChanged)
	update(UpdateKeyRotation{Phase: RotationRetiring}, ErrInvalid)
	update(UpdateKeyRotation{Phase: RotationActivating, Missed: []NodeID{"b"}, Left: []NodeID{"c"}}, nil)
	update(UpdateKeyRotation{Phase: RotationDistributing, Fingerprint: "g"}, ErrInvalid)
	s = applyChecked(t, s, start("2"), nil) // ignored: one is in progress
	for _, phase := range []RotationPhase{RotationReencrypting, RotationRetiring, RotationFinished} {
		update(UpdateKeyRotation{Phase: phase}, nil)
	}
	update(UpdateKeyRotation{Phase: RotationAbandoned}, ErrRotationChanged)
	s = applyChecked(t, s, start("1"), nil) // ignored: a repeated request

	var snapshot bytes.Buffer
	_, writeErr := s.WriteTo(&snapshot)
	restored, err := Restore(&snapshot)
	if err := errors.Join(writeErr, err); err != nil {
		t.Fatal(err)
	}
	r, _ := restored.KeyRotation()
	if r.ID != "1" || r.Phase != RotationFinished || r.Fingerprint != "f" ||
		!reflect.DeepEqual([][]RotationNode{r.Nodes, r.Missed}, [][]RotationNode{{{ID: "a"}}, {{ID: "b"}}}) {
		t.Errorf("restored rotation: %+v", r)
	}
	var actions []AuditAction
	for event := range s.AuditEvents(0) {
		actions = append(actions, event.Did)
	}
	if want := []AuditAction{AuditKeyRotationFinished, AuditKeyRotationStarted}; !reflect.DeepEqual(actions, want) {
		t.Errorf("audit log: %v, want %v", actions, want)
	}
}

func TestResealKeepsConcurrentChanges(t *testing.T) {
	for kind, set := range map[SealedKind]func([]byte) Command{
		SealedInSecret: func(v []byte) Command {
			return Command{SetSecret: &SetSecret{Secret: Secret{Repo: "acme/api", Name: "KEY", Sealed: v}}}
		},
		SealedInSetting: func(v []byte) Command {
			return Command{ChangeSettings: &ChangeSettings{Set: []SettingValue{{Name: "key", Sealed: v}}}}
		},
		SealedInTarget: func(v []byte) Command {
			return Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
				Name: WebhookTargetName("chat"), Kind: KindWebhook, URL: "http://chat.test", Sealed: v,
			}}}
		},
	} {
		s := applyChecked(t, New(), Command{RaiseVersion: &RaiseVersion{Version: StateVersion}}, nil)
		before := s
		if s = applyChecked(t, s, set([]byte("second")), nil); s.SameSealedValues(before) {
			t.Errorf("%s: the new value was not noticed", kind)
		}
		for _, test := range []struct{ was, want string }{{"first", "second"}, {"second", "resealed second"}} {
			var got []string
			for v := range s.SealedValues() {
				s = applyChecked(t, s, Command{Reseal: &Reseal{
					Kind: kind, Repo: v.Repo, Name: v.Name, Was: []byte(test.was), Sealed: []byte("resealed " + test.was),
				}}, nil)
			}
			for v := range s.SealedValues() {
				got = append(got, string(v.Sealed))
			}
			if len(got) != 1 || got[0] != test.want {
				t.Errorf("%s: after resealing %q the values are %q, want %q", kind, test.was, got, test.want)
			}
		}
	}
}
