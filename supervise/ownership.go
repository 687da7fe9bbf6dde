package supervise

import (
	"slices"
	"sync"

	"github.com/codepr/narwhal/internal/remoteexec"
)

// ownership keeps the workspace writable for the user of each step, normally without changing file modes.
//
// The checkout initially belongs to the job's user. Before a step that runs as another user starts, the files are
// transferred to that user. A step that runs as root needs no transfer. The files are writable for all users only
// while steps of two different non-root users run at the same time.
type ownership struct {
	apply  func(chownRequest) error
	printf func(format string, args ...any)
	job    user

	mu      sync.Mutex
	helper  *chownClient // nil if the supervisor stays root, or runs all steps itself
	uids    []int        // UIDs of the job and of all steps so far; only their files are changed
	running map[int]int  // number of running steps, by UID
	owner   int          // UID that owns all of those files, or mixedOwners
	shared  bool         // the files are writable for all users
}

const mixedOwners = -1

// initOwnership makes the job's user the owner of the checkout. The supervisor must still be root.
func (r *run) initOwnership(job user) error {
	o := &ownership{
		apply: newChowner(r.task.root()).apply, printf: r.log.Printf,
		job: job, uids: []int{job.UID}, running: make(map[int]int),
	}
	if job.UID != 0 && r.task.hasStepContainers() {
		helper, err := startChownHelper(r.host.launcher, r.task.root())
		if err != nil {
			return err
		}
		o.helper, o.apply = helper, helper.apply
	}
	o.transfer(job, nil)
	r.ownership = o
	return nil
}

// acquireWorkspace makes the workspace writable for the user of step i, until done is called.
func (r *run) acquireWorkspace(i int) (done func()) {
	if r.ownership == nil {
		return func() {}
	}
	u := r.ownership.job
	if runner := r.stepContainers.runners[i]; runner != nil {
		peer, err := remoteexec.PeerCredentials(runner.conn)
		if err != nil {
			return func() {} // the connection is closed, which fails the step
		}
		u = user{UID: int(peer.Uid), GID: int(peer.Gid)}
	}
	return r.ownership.acquire(u)
}

func (o *ownership) acquire(u user) (done func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.uids, u.UID) {
		o.uids = append(o.uids, u.UID)
	}
	switch {
	case u.UID == 0:
	case o.usedByOtherThan(u.UID):
		if !o.shared {
			o.printf("steps of different users are running at the same time; " +
				"the workspace is temporarily writable for all users")
		}
		o.makeShared(o.uids)
	case o.owner != u.UID:
		o.transfer(u, o.uids)
	}
	o.running[u.UID]++
	o.noteWriter(u.UID)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.running[u.UID]--
		o.noteWriter(u.UID)
		if o.shared && o.owner == mixedOwners && !o.usedByOtherThan(0) {
			o.transfer(o.job, o.uids)
		}
	}
}

// returnToJob makes the workspace writable for the job's user again. It may be called on a nil ownership.
func (o *ownership) returnToJob() {
	if o != nil {
		o.acquire(o.job)()
	}
}

// noteWriter records that a step of uid may have created files.
func (o *ownership) noteWriter(uid int) {
	if o.owner != uid {
		o.owner = mixedOwners
	}
}

// usedByOtherThan reports whether a step is running whose user is neither uid nor root.
func (o *ownership) usedByOtherThan(uid int) bool {
	return slices.ContainsFunc(o.uids, func(other int) bool { return other != 0 && other != uid && o.running[other] > 0 })
}

// transfer changes the owner of the files that belong to the UIDs in from. If the file system does not permit that,
// it makes the files writable for all users.
func (o *ownership) transfer(to user, from []int) {
	err := o.apply(chownRequest{To: &to, From: from})
	o.owner, o.shared = to.UID, false
	if err != nil {
		o.printf("cannot give the workspace to user %d, making it writable for all users: %v", to.UID, err)
		o.makeShared(nil)
		o.owner = to.UID // do not try again for the same user
	}
}

func (o *ownership) makeShared(from []int) {
	if err := o.apply(chownRequest{From: from}); err != nil {
		o.printf("cannot make the workspace writable for all users: %v", err)
	}
	o.owner, o.shared = mixedOwners, true
}

// release returns the workspace to the job's user, because the artifacts are packed as that user. It also stops the
// helper. It may be called on a nil ownership.
func (o *ownership) release() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.owner != o.job.UID && o.job.UID != 0 {
		o.transfer(o.job, o.uids)
	}
	if o.helper != nil {
		o.helper.close()
	}
}
