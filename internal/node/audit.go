package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// auditTimeout limits how long an action waits for the leader to record it.
const auditTimeout = 5 * time.Second

// auditCall adds an event to the audit log, on the leader.
var auditCall = peer.Call[fsm.RecordAudit, peer.None]{Path: "/node/v1/audit", Timeout: auditTimeout}

func (n *node) recordAudit(ctx context.Context, event fsm.RecordAudit) (peer.None, error) {
	_, err := n.proposer.Propose(ctx, fsm.Command{RecordAudit: &event})
	return peer.None{}, err
}

// audit implements api.AuditFunc. If there is no leader, or a node is too old for the command, it logs the event.
func (n *node) audit(ctx context.Context, action fsm.AuditAction, target string) {
	event := fsm.RecordAudit{ID: rand.Text(), Action: action, By: api.CallerName(ctx), Target: target}
	if _, err := auditCall.OnLeader(ctx, n.peers, event); err != nil {
		n.warnNotAudited(event, err)
	}
}

// auditGeneration records the recovery or restore that started the current generation, if it was run on this node.
func (n *node) auditGeneration(ctx context.Context) error {
	id := n.cluster.Identity()
	event := fsm.RecordAudit{ID: fmt.Sprint("generation-", id.Generation), By: fsm.ByAdmin, Target: n.auditName()}
	switch id.Generation {
	case id.RecoveredGeneration:
		event.Action = fsm.AuditClusterRecovered
	case id.RestoredGeneration:
		event.Action = fsm.AuditClusterRestored
	default:
		return nil
	}
	_, err := n.proposer.Propose(ctx, fsm.Command{RecordAudit: &event})
	if errors.Is(err, fsm.ErrVersionTooNew) {
		n.warnNotAudited(event, err)
		return nil
	}
	return err
}

func (n *node) warnNotAudited(event fsm.RecordAudit, err error) {
	n.log.Warn("cannot record the action in the audit log",
		"action", event.Action, "by", event.By, "target", event.Target, "error", err)
}

// auditName identifies this node in the audit log. It includes the name, which the state forgets when the node leaves.
func (n *node) auditName() string {
	return fmt.Sprintf("%s (%s)", n.cfg.Name, n.cluster.Identity().NodeID)
}
