package outcomes

// This file applies cancel-in-progress to the units that only await approval. It imports no code of narwhal.

import "slices"

// cancelApproval cancels one such unit, and reports whether there was one.
func (m *workflowModel) cancelApproval() bool {
	all := m.units()
	for _, older := range all {
		cancels := func(newer *unit) bool { return newer.cancelsApproval(older) }
		if older.def.Group != nil && older.awaitsOnlyApproval() && slices.ContainsFunc(all, cancels) {
			older.replace()
			return true
		}
	}
	return false
}

// awaitsOnlyApproval reports whether the unit has open jobs, and all of them are held.
func (u *unit) awaitsOnlyApproval() bool {
	open := slices.DeleteFunc(u.all(), func(j *unit) bool { return !j.isOpenJob() })
	return len(open) > 0 && !slices.ContainsFunc(open, func(j *unit) bool { return j.status != held })
}

// cancelsApproval reports whether u ends older. As at GitHub, it does that before its own approval.
func (u *unit) cancelsApproval(older *unit) bool {
	isDue := func(j *unit) bool { return j.isOpenJob() && !j.stopping && !j.isCanceled() }
	return u.def.Group != nil && u.def.Group.Cancel && u.build.id > older.build.id && u.affects(older) &&
		(!u.build.behind || older.build.behind) && slices.ContainsFunc(u.all(), isDue)
}
