package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backup/destination"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/snapshot"
)

// attempt is one run of a Scheduler.
type attempt struct {
	*Scheduler
	policy
	state      *fsm.State
	header     snapshot.Header
	passphrase string
	store      destination.Store
}

// save stores and verifies a backup of state, records it, and then applies the retention. A node that is no longer the
// leader cannot record, so it deletes no backup.
func (s *Scheduler) save(ctx context.Context, state *fsm.State, p policy) (err error) {
	a := &attempt{Scheduler: s, policy: p, state: state}
	if a.passphrase, err = s.passphrase(state); err != nil {
		return err
	}
	if a.header, err = s.cfg.Header(state.Index()); err != nil {
		return err
	}
	if a.store, err = s.cfg.Open(ctx); err != nil {
		return err
	}
	defer func() { _ = a.store.Close() }()
	files, err := a.store.List(ctx)
	if err != nil {
		return err
	}
	older, leftovers := catalog(files, a.header.ClusterID)
	cleanupErr := a.delete(ctx, leftovers) // first, because they may fill the disk
	latest, report, ok := a.findUnrecorded(ctx, older)
	if ok {
		older = slices.DeleteFunc(older, func(e Entry) bool { return e.Name == latest.Name })
	} else if latest, report, err = a.create(ctx, older); err != nil {
		return err
	}
	record, err := a.commit(ctx, &latest, report)
	if err != nil {
		return err
	}
	var names []string
	for _, name := range expired(older, latest, record.Name, p.keep) {
		names = append(names, name, name+markerSuffix)
	}
	if err := errors.Join(cleanupErr, a.delete(ctx, names)); err != nil {
		return fmt.Errorf("saved %s, but cannot delete older files: %w", latest.Name, err)
	}
	return nil
}

func (s *Scheduler) passphrase(state *fsm.State) (string, error) {
	setting, ok := state.Setting("", settings.BackupPassphrase)
	if !ok {
		return "", fmt.Errorf("backups are always encrypted; run `narwhal config set %s`", settings.BackupPassphrase)
	}
	passphrase, err := s.cfg.Secrets.Open("", fsm.SealedSetting(setting.Name), setting.Sealed)
	if err != nil {
		return "", fmt.Errorf("%s: %w", setting.Name, err)
	}
	return passphrase, nil
}

func (a *attempt) delete(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := a.store.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// findUnrecorded returns a verified backup of the present interval that is not in the state, because its leader failed
// after storing it. A backup of another generation is not one: a restore has discarded its state.
func (a *attempt) findUnrecorded(ctx context.Context, stored []Entry) (Entry, Report, bool) {
	last, start := a.state.Backups().StoredAt, a.header.SavedAt.Truncate(a.every)
	for _, e := range stored {
		if !e.SavedAt.After(last) || !e.SavedAt.Truncate(a.every).Equal(start) {
			continue
		}
		report, _, err := a.readBack(ctx, e.Name)
		if err != nil {
			a.cfg.Log.Warn("cannot verify an earlier backup; saving a new one", "name", e.Name, "error", err)
		}
		return e, report, err == nil && report.Generation == a.header.Generation
	}
	return Entry{}, Report{}, false
}

// create stores a new backup and reads it back. If that fails, it deletes the backup.
func (a *attempt) create(ctx context.Context, stored []Entry) (e Entry, report Report, err error) {
	e.SavedAt = a.header.SavedAt.Truncate(time.Second)
	for slices.ContainsFunc(stored, func(other Entry) bool { return other.SavedAt.Equal(e.SavedAt) }) {
		e.SavedAt = e.SavedAt.Add(time.Second) // never replace a backup
	}
	e.Name = nameOf(a.header.ClusterID, e.SavedAt)
	stream := func(w io.Writer) error { return a.cfg.Stream(ctx, w, a.state, a.withFiles) }
	err = pipe(func(w io.Writer) error {
		return pipe(stream, func(plain io.Reader) error { return a.encrypt(w, a.passphrase, a.header, plain) })
	}, func(r io.Reader) error { return a.store.Put(ctx, e.Name, r) })
	if err != nil {
		return e, report, err
	}
	if report, e.Size, err = a.readBack(ctx, e.Name); err != nil && ctx.Err() == nil {
		err = errors.Join(fmt.Errorf("verify %s in %s: %w", e.Name, a.store, err), a.store.Delete(ctx, e.Name))
	}
	return e, report, err
}

// readBack inspects a stored backup, and returns its size. It needs no disk space.
func (a *attempt) readBack(ctx context.Context, name string) (Report, int64, error) {
	f, err := a.store.Get(ctx, name)
	if err != nil {
		return Report{}, 0, err
	}
	defer func() { _ = f.Close() }()
	var size byteCounter
	header, stream, err := a.decrypt(io.TeeReader(f, &size), a.passphrase)
	if err != nil {
		return Report{}, 0, err
	}
	report, err := Inspect(header, stream)
	err = errors.Join(err, stream.Close())
	return report, int64(size), err
}

// commit records a verified backup in the state. An incomplete one is marked, and recorded as a failure.
func (a *attempt) commit(ctx context.Context, e *Entry, report Report) (fsm.Backups, error) {
	record := fsm.Backups{Location: a.store.String(), Name: e.Name, Size: e.Size, SavedAt: e.SavedAt}
	defect := a.defect(report)
	if e.Incomplete = defect != ""; e.Incomplete {
		if err := a.store.Put(ctx, e.Name+markerSuffix, strings.NewReader(defect+"\n")); err != nil {
			return record, err
		}
		record = a.state.Backups()
		a.setError(&record, "the backup can be restored, but "+defect)
	}
	record.StoredAt, record.StateTime = e.SavedAt, report.stateTime
	if err := a.record(ctx, record); err != nil {
		return record, fmt.Errorf("record %s: %w", e.Name, err)
	}
	if e.Incomplete {
		a.cfg.Log.Error("saved an incomplete backup", "location", a.store.String(), "name", e.Name, "error", defect)
	} else {
		a.cfg.Log.Info("saved and verified a backup", "location", a.store.String(), "name", e.Name, "bytes", e.Size)
	}
	return record, nil
}

// defect says what a backup lacks and what to do, or returns "". It names no secret, because every reader sees it.
func (a *attempt) defect(report Report) string {
	if missing := report.Missing(uint(a.acceptLost)); missing != "" {
		return fmt.Sprintf("it lacks %s; start or remove the offline nodes, and set %s for builds that cannot be recovered",
			missing, settings.BackupAcceptLost)
	}
	if n := len(report.Undecryptable); n > 0 {
		return fmt.Sprintf("its keys do not decrypt %s; set them again; `narwhal snapshot verify` lists them",
			display.Count(n, "secret"))
	}
	return ""
}

type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}
