package agent

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// The message version changes only if older releases can't read the message. Adding a field needs no new version,
// because readers ignore unknown fields.
const (
	commitVersion = 1
	// deletionVersion makes releases that know only commits dead-letter a deletion.
	deletionVersion = 2
	// activityVersion keeps older releases from building an activity, such as a label, as a new commit.
	activityVersion = 3
)

// message is an entry in the commit queue: a commit or a deletion. Its AMQP MessageId is the key of that commit or
// deletion.
type message struct {
	Version  int        `json:"v"`
	Commit   fsm.Commit `json:"commit,omitzero"`
	Deleted  *Deletion  `json:"deleted,omitempty"`
	Delivery string     `json:"delivery,omitempty"` // the forge's delivery ID, for logging
	// By is the name of the API token that the request used.
	By string `json:"by,omitempty"`
	// ExistingRepoOnly is true if the request may not create a repository with this clone URL.
	ExistingRepoOnly bool `json:"known_only,omitempty"`
}

// newMessage returns the message for a commit.
func newMessage(c fsm.Commit, delivery string) message {
	if c.Activity != nil {
		return message{Version: activityVersion, Commit: c, Delivery: delivery}
	}
	return message{Version: commitVersion, Commit: c, Delivery: delivery}
}

// command returns the command that builds the message's commit.
func (m *message) command() fsm.Command {
	cmd := addBuild(m.Commit)
	cmd.AddBuild.By = m.By
	return cmd
}

// brokerCommand is command for a message from RabbitMQ. A commit from a webhook is exempt from the queue limit,
// because its sender has received a 2xx response.
func (m *message) brokerCommand() fsm.Command {
	cmd := m.command()
	cmd.AddBuild.Acknowledged = !m.Commit.ReceivedAt.IsZero()
	return cmd
}

// kind returns the AMQP type of the message.
func (m *message) kind() string {
	if m.Deleted != nil {
		return "deletion"
	}
	return "commit"
}

func (m *message) key() string {
	if m.Deleted != nil {
		return m.Deleted.Key()
	}
	return m.Commit.Key()
}

func (m *message) repo() string {
	if m.Deleted != nil {
		return m.Deleted.Repo
	}
	return m.Commit.Repo
}

func (m *message) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode message %s: %w", m.key(), err)
	}
	return body, nil
}

// check validates m and clears the fields that do not belong to its version.
func (m *message) check() error {
	switch m.Version {
	case commitVersion, activityVersion:
		m.Deleted = nil
		if m.Commit.Bundle != "" {
			return invalidField("bundle", m.Commit.Bundle, "bundles are accepted only from narwhal push")
		}
		return cmp.Or(CheckCommit(m.Commit, nil), checkText("by", m.By, maxAuthor))
	case deletionVersion:
		if m.Deleted == nil {
			return errEmptyMessage
		}
		m.Commit = fsm.Commit{}
		return CheckDeletion(*m.Deleted)
	default:
		return fmt.Errorf("version %d is not supported (maximum %d); upgrade this node or the agent", m.Version, activityVersion)
	}
}

var errEmptyMessage = errors.New("the message has neither a commit nor a deletion")

// decodeMessage decodes and validates a message. Broker clients are trusted no more than forges. The error wraps
// ErrBadMessage.
func decodeMessage(body []byte) (message, error) {
	var m message
	if len(body) > maxMessageBody {
		return m, fmt.Errorf("%w: too large (%d bytes)", ErrBadMessage, len(body))
	}
	if err := json.Unmarshal(body, &m); err != nil {
		return m, fmt.Errorf("%w: %w", ErrBadMessage, err)
	}
	if err := m.check(); err != nil {
		return m, fmt.Errorf("%w: %w", ErrBadMessage, err)
	}
	if checkText("delivery", m.Delivery, maxDeliveryID) != nil {
		m.Delivery = ""
	}
	return m, nil
}

const maxMessageBody = 64 << 10
