package gateway

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/secret"
)

func TestTicketIsForOneWorkerAndFile(t *testing.T) {
	box, err := secret.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	issued := proof{tunnel.TicketPrefix, "w1", "a"}
	holder, err := sealHolder(box, issued, ticket{Attempt: fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}})
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range []proof{issued, {issued.prefix, "w2", "a"}, {issued.prefix, "w1", "b"}, {receiptPrefix, "w1", "a"}} {
		if _, ok := openHolder[ticket](box, p, fsm.NodeID(p.prefix)+holder[len(issued.prefix):]); ok != (p == issued) {
			t.Errorf("%+v: accepted = %v", p, ok)
		}
	}
}
