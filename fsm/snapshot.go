package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// snapshotVersion is the newest snapshot format. Older formats remain readable. Version 2 added secrets, caches and
// schedules; 3 timelines and the audit log; 4 remotes and heads; 5 API tokens, notification targets and
// notifications; 6 verdicts; 7 push order; 8 repositories and settings; 9 sign-in, certificates and environments;
// 10 outputs, generated jobs and triggers; 11 reused results, checkpoints and resource usage; 12 outcomes, pending
// changes, rollbacks and scheduled backups; and 13 the content of state version 12.
const snapshotVersion = 13

// snapshotHeader is the first item of a snapshot. Its counts give the number of items of each kind that follow, in
// field order. Some fields keep older names because of the file format: Deeds counts audit events, Grants API
// tokens, Listeners notification targets, and Notices notifications.
type snapshotHeader struct {
	Version   uint      `json:"version"`
	Index     uint64    `json:"index"`
	Now       time.Time `json:"now"`
	Epoch     uint64    `json:"epoch"`
	History   int       `json:"history"`
	NextBuild BuildID   `json:"next_build"`
	NextEvent uint64    `json:"next_event"`
	Dropped   uint64    `json:"dropped"`
	Sinks     SetSinks  `json:"sinks"`
	Nodes     int       `json:"nodes"`
	Builds    int       `json:"builds"`
	Jobs      int       `json:"jobs"`
	Outbox    int       `json:"outbox"`

	Secrets   int `json:"secrets,omitempty"`
	Caches    int `json:"caches,omitempty"`
	Schedules int `json:"schedules,omitempty"`

	Timelines int    `json:"timelines,omitempty"`
	Deeds     int    `json:"deeds,omitempty"`
	NextDeed  uint64 `json:"next_deed,omitempty"`

	Remotes int `json:"remotes,omitempty"`
	Heads   int `json:"heads,omitempty"`
	Grants  int `json:"grants,omitempty"`

	Listeners  int    `json:"listeners,omitempty"`
	Notices    int    `json:"notices,omitempty"`
	NextNotice uint64 `json:"next_notice,omitempty"`

	LastRepo RepoID `json:"last_repo,omitempty"`

	Repos    int `json:"repos,omitempty"`
	Settings int `json:"settings,omitempty"`
	Results  int `json:"results,omitempty"`

	WorkerTokens int `json:"worker_tokens,omitempty"`

	CommitRecords int `json:"commit_records,omitempty"`
	BranchRecords int `json:"branch_records,omitempty"`

	ACME *acmeState `json:"acme,omitempty"`

	IssuerKeys []IssuerKey `json:"issuer_keys,omitempty"`

	StateVersion uint `json:"state_version,omitempty"`

	LeaseBound time.Duration `json:"lease_bound,omitempty"`
	Manifest   *Manifest     `json:"manifest,omitempty"`

	SignIn *signInSnapshot `json:"sign_in,omitempty"`

	KeyRotation *KeyRotation `json:"key_rotation,omitempty"`

	RemovedNodes []NodeID `json:"removed_nodes,omitempty"`

	ResumedAt time.Time `json:"resumed_at,omitzero"`
	SetBacks  []setBack `json:"set_backs,omitempty"`
	Backups   *Backups  `json:"backups,omitempty"`
	Pools     []*Pool   `json:"pools,omitempty"`

	RenamedPublicRead  RenamedEntries `json:"renamed_public_read,omitempty"`
	RestoreUnconfirmed bool           `json:"restore_unconfirmed,omitempty"`
}

// snapshotFormat returns the oldest snapshot version that can represent the state, so that older nodes can read the
// snapshot until the state version is raised. Any new snapshot content requires a new state version.
func (s *State) snapshotFormat() (version, stateVersion uint) {
	switch s.version {
	case 0, 1:
		return 3, 0
	case 2, 3:
		return s.version + 2, s.version
	case 4, 5:
		return 6, s.version
	case 6, 7, 8, 9, 10, 11:
		return s.version + 1, s.version
	}
	return snapshotVersion, s.version
}

// WriteTo streams the state as a snapshot, one CBOR item per value: a header, then the items of each section.
// Indexes are omitted; Restore rebuilds them.
func (s *State) WriteTo(w io.Writer) (int64, error) {
	cw := &countingWriter{w: w}
	enc := encMode.NewEncoder(cw)
	version, stateVersion := s.snapshotFormat()
	nextNotification := s.nextNotification
	if version < 5 {
		nextNotification = 0
	}
	err := enc.Encode(snapshotHeader{
		Version: version, StateVersion: stateVersion, Index: s.index, Now: s.now, Epoch: s.epoch, History: s.history,
		NextBuild: s.nextBuild, NextEvent: s.nextEvent, Dropped: s.dropped, Sinks: s.sinks, LeaseBound: s.leaseBound,
		KeyRotation: s.rotation, RemovedNodes: s.removedNodes, Manifest: s.manifest, ACME: s.acme, ResumedAt: s.resumedAt,
		Backups: s.backups, IssuerKeys: s.issuerKeys, Pools: s.pools, RestoreUnconfirmed: s.restoreUnconfirmed,
		Nodes: s.nodes.Len(), Builds: s.builds.Len(), Jobs: s.jobs.Len(), Outbox: s.outbox.Len(),
		Secrets: s.secrets.Len(), Caches: s.caches.Len(), Schedules: s.schedules.Len(),
		Timelines: s.timelines.Len(), Deeds: s.auditEvents.Len(), NextDeed: s.nextAuditSeq, SignIn: s.signIn.snapshot(),
		Remotes: s.remotes.Len(), Heads: s.heads.Len(), Grants: s.apiTokens.Len(),
		Listeners: s.targets.Len(), Notices: s.notifications.Len(), NextNotice: nextNotification,
		LastRepo: s.lastRepo, Repos: s.repos.Len(), Settings: s.settings.Len(), Results: s.results.Len(),
		WorkerTokens: s.workerTokens.Len(), RenamedPublicRead: s.renamedPublicRead,
		CommitRecords: s.commitRecords.Len(), BranchRecords: s.branchRecords.Len(), SetBacks: s.setBacks,
	})
	for _, write := range s.sections() {
		if err == nil {
			err = write(enc)
		}
	}
	if err != nil {
		return cw.n, fmt.Errorf("write snapshot: %w", err)
	}
	return cw.n, nil
}

// sections returns a function for each section of a snapshot, in the order in which readAll reads them.
func (s *State) sections() []func(*cbor.Encoder) error {
	return []func(*cbor.Encoder) error{
		section(s.nodes),
		section(s.builds),
		s.writeJobs,
		section(s.outbox),
		section(s.secrets),
		section(s.caches),
		section(s.schedules),
		section(s.timelines),
		section(s.auditEvents),
		section(s.remotes),
		section(s.heads),
		section(s.apiTokens),
		section(s.targets),
		section(s.notifications),
		section(s.repos),
		section(s.settings),
		section(s.results),
		section(s.workerTokens),
		section(s.commitRecords),
		section(s.branchRecords),
	}
}

func section[T any](tree *radix.Tree[T]) func(*cbor.Encoder) error {
	return func(enc *cbor.Encoder) error {
		for v := range values(tree) {
			if err := enc.Encode(v); err != nil {
				return err
			}
		}
		return nil
	}
}

func (s *State) writeJobs(enc *cbor.Encoder) error {
	var programs jobspec.Programs
	for j := range values(s.jobs) {
		if err := enc.Encode(j.sharingProgram(&programs)); err != nil {
			return err
		}
	}
	return nil
}

func (tx *txn) readJobs(decode func(any) error, n int) error {
	var programs jobspec.Programs
	var prev *pipeline.Job
	var invalid error
	err := readItems(decode, n, func(j *Job) { // jobs are stored in plan order
		invalid = cmp.Or(invalid, programs.Restore(j.workflow()))
		internJob(j.Spec, prev)
		prev = j.Spec
		tx.putJob(j)
	})
	return cmp.Or(err, invalid)
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// Restore reads a snapshot written by WriteTo and rebuilds the indexes.
func Restore(r io.Reader) (*State, error) { return restore(decMode.NewDecoder(r)) }

// RestorePrefix is like Restore, and also returns a reader for the data that follows the snapshot in r.
func RestorePrefix(r io.Reader) (s *State, rest io.Reader, err error) {
	dec := decMode.NewDecoder(r)
	s, err = restore(dec)
	return s, io.MultiReader(dec.Buffered(), r), err
}

func restore(dec *cbor.Decoder) (*State, error) {
	var h snapshotHeader
	if err := dec.Decode(&h); err != nil {
		return nil, fmt.Errorf("read snapshot header: %w", err)
	}
	if h.Version < 1 || h.Version > snapshotVersion {
		return nil, fmt.Errorf("%w (snapshot version %d, this node reads up to %d)", ErrUpgrade, h.Version, snapshotVersion)
	}
	if h.opensAsEnvelope() {
		return openEnvelope(dec, &h)
	}

	tx := begin(New(), h.Index)
	tx.now, tx.epoch, tx.history, tx.leaseBound = h.Now, h.Epoch, h.History, h.LeaseBound
	tx.removedNodes, tx.resumedAt = h.RemovedNodes, h.ResumedAt
	tx.restoreUnconfirmed = h.RestoreUnconfirmed
	tx.renamedPublicRead = h.RenamedPublicRead
	tx.setBacks = h.SetBacks
	tx.signIn.restore(h.SignIn)
	tx.nextBuild, tx.nextEvent, tx.dropped, tx.sinks = h.NextBuild, h.NextEvent, h.Dropped, h.Sinks
	tx.nextAuditSeq, tx.nextNotification = max(h.NextDeed, 1), max(h.NextNotice, 1)
	tx.version, tx.lastRepo = max(h.StateVersion, 1), h.LastRepo
	tx.rotation, tx.issuerKeys = h.KeyRotation, h.IssuerKeys
	tx.manifest, tx.acme, tx.backups, tx.pools = h.Manifest, h.ACME, h.Backups, h.Pools
	if err := tx.readAll(dec.Decode, &h); err != nil {
		return nil, fmt.Errorf("read snapshot at index %d: %w", h.Index, err)
	}
	return tx.commit(), nil
}

func (tx *txn) readAll(decode func(any) error, h *snapshotHeader) error {
	err := readItems(decode, h.Nodes, func(n *Node) { tx.nodes.Insert([]byte(n.ID), n) })
	if err == nil {
		err = readItems(decode, h.Builds, func(b *Build) {
			tx.putBuild(b)
			tx.indexBuild(b)
		})
	}
	if err == nil {
		err = tx.readJobs(decode, h.Jobs)
	}
	if err == nil {
		err = readItems(decode, h.Outbox, tx.putTransition)
	}
	if err == nil {
		err = readItems(decode, h.Secrets, func(s *Secret) { tx.secrets.Insert(nameKey(s.Repo, s.Name), s) })
	}
	if err == nil {
		err = readItems(decode, h.Caches, tx.putCache)
	}
	if err == nil {
		err = readItems(decode, h.Schedules, func(s *Schedule) {
			tx.schedules.Insert(scheduleKey(s.Repo, s.Branch, &s.Spec), s)
		})
	}
	if err == nil {
		err = readItems(decode, h.Timelines, func(t *timeline) { tx.timelines.Insert(t.Build.key(), t) })
	}
	if err == nil {
		err = readItems(decode, h.Deeds, func(event *AuditEvent) { tx.auditEvents.Insert(seqKey(event.Seq), event) })
	}
	if err == nil {
		err = readItems(decode, h.Remotes, func(r *Remote) {
			tx.remotes.Insert(nameKey(r.Repo), r)
			tx.remoteCount++
		})
	}
	if err == nil {
		err = readItems(decode, h.Heads, func(h *Head) {
			tx.heads.Insert(nameKey(h.Repo, h.Ref), h)
			tx.headCount++
		})
	}
	if err == nil {
		err = readItems(decode, h.Grants, func(token *APIToken) { tx.apiTokens.Insert(token.Digest, token) })
	}
	if err == nil {
		err = readItems(decode, h.Listeners, tx.putTarget)
	}
	if err == nil {
		err = readItems(decode, h.Notices, tx.putNotification)
	}
	if err == nil {
		err = readItems(decode, h.Repos, tx.putRepo)
	}
	if err == nil {
		err = readItems(decode, h.Settings, tx.putSetting)
	}
	if err == nil {
		err = readItems(decode, h.Results, func(r *JobResult) { tx.results.Insert(r.key(), r) })
	}
	if err == nil {
		err = readItems(decode, h.WorkerTokens, tx.putWorkerToken)
	}
	if err == nil {
		err = readItems(decode, h.CommitRecords, func(r *commitRecord) { tx.commitRecords.Insert(r.key(), r) })
	}
	if err == nil {
		err = readItems(decode, h.BranchRecords, func(r *branchRecord) { tx.branchRecords.Insert(r.key(), r) })
	}
	return err
}

func readItems[T any](decode func(any) error, n int, add func(*T)) error {
	for range n {
		v := new(T)
		if err := decode(v); err != nil {
			return err
		}
		add(v)
	}
	return nil
}

// Hash returns the SHA-256 of the state's snapshot. It is equal on all nodes at the same index.
func (s *State) Hash() (string, error) {
	h := sha256.New()
	if _, err := s.WriteTo(h); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
