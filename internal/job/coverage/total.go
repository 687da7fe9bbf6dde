package coverage

import (
	"errors"

	"github.com/codepr/narwhal/fsm"
)

var errNoLines = errors.New("the jobs' lines were not stored: there are too many, or a node had an older version")

// Total merges the coverage of several jobs. The error is for users.
func Total(jobs []*fsm.Coverage) (covered, total int, err error) {
	if len(jobs) == 1 {
		return jobs[0].Covered, jobs[0].Total, nil
	}

	u := union{byLayout: make(map[fileKey]*file), byOrigin: make(map[originKey]*file)}
	for _, c := range jobs {
		if c.Lines == nil {
			return 0, 0, errNoLines
		}
		files, err := decodeLines(*c.Lines)
		if err != nil {
			return 0, 0, err
		}
		if err := u.addJob(files); err != nil {
			return 0, 0, err
		}
	}

	covered, total = count(u.files)
	return covered, total, nil
}

type originKey struct{ name, origin nameHash }

// union merges the files of several jobs. A relative path is the same file in two jobs if it has the same lines, or if
// the reports were in the same directory. Two versions of a compiler may list different lines.
type union struct {
	fileSet
	byLayout map[fileKey]*file
	byOrigin map[originKey]*file
}

func (u *union) addJob(files []*file) error {
	perOrigin := make(map[originKey]int)
	for _, f := range files {
		perOrigin[originKey{f.name, f.origin}]++
	}

	for _, f := range files {
		key, origin := f.key(), originKey{f.name, f.origin}
		merged := u.byLayout[key]
		if merged == nil && perOrigin[origin] == 1 {
			merged = u.byOrigin[origin]
		}
		if merged == nil {
			merged = u.newFile(f)
		}

		u.byLayout[key] = merged
		u.byOrigin[origin] = merged
		if err := u.merge(merged, f); err != nil {
			return err
		}
	}
	return nil
}
