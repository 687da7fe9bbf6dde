package agent

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	workflowpayload "github.com/codepr/narwhal/internal/workflow/payload"
)

func TestWebhookKeepsItsPayloadUnlessOmitted(t *testing.T) {
	for _, omit := range []bool{false, true} {
		config := testConfig()
		config.Overrides = func(context.Context, string) (Overrides, error) { return Overrides{OmitPayload: omit}, nil }
		var q recordingQueue
		post(t, config, &q, githubRequest("pull_request", testdata(t, "pull_request_opened"), acmeSecret))
		event, _, _ := workflowpayload.Unpack(q.payloads[0])
		if kept := event.Get("action").String() == "opened"; kept == omit {
			t.Errorf("with OmitPayload = %t, the payload is %s", omit, event.Indented())
		}
	}
}

// TestLargestPayloadFitsAMessage checks the limit that the consumers of earlier releases also have.
func TestLargestPayloadFitsAMessage(t *testing.T) {
	c, escaped := testCommit(1), strings.Repeat("&", maxRef-len("refs/heads/")) // JSON needs six bytes for each
	c.Base, c.SourceBranch, c.Message = escaped, escaped, escaped[:maxMessage]
	for size, want := range map[int]error{workflowpayload.MaxPacked: nil, workflowpayload.MaxPacked + 1: ErrBadMessage} {
		c.Payload = make([]byte, size)
		body, _ := (&message{Version: commitVersion, Commit: c}).encode()
		if m, err := decodeMessage(body); !errors.Is(err, want) || len(m.Commit.Payload) != size {
			t.Errorf("%d bytes: got %d, error %v", size, len(m.Commit.Payload), err)
		}
	}
}

func TestLeaderProposesThePayloadWithAnySettings(t *testing.T) {
	raftLog := newFakeLog()
	for i, cmd := range []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "workflows", Value: "true"}}}},
	} {
		if result, err := raftLog.Propose(t.Context(), cmd); err != nil || result.Err != nil {
			t.Fatal(err, result.Err)
		}
		c := testCommit(i + 1)
		c.Payload = []byte("body")
		if _, err := leaderQueueFor(raftLog).Publish(t.Context(), c, ""); err != nil {
			t.Fatal(err)
		}
		if got := raftLog.commands[len(raftLog.commands)-1].AddBuild.Commit.Payload; string(got) != "body" {
			t.Errorf("after command %d, the proposed payload is %q", i, got)
		}
	}
}
