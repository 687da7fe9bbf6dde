package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxReported = 50
	maxMessage  = 1000 // bytes
	// maxFound limits the work spent on a file that is full of errors.
	maxFound = 1000
)

// report collects the errors and warnings of a file.
type report struct {
	path           string
	errs, warnings pipeline.Errors
}

func (r *report) errorf(pos Pos, format string, args ...any) { r.add(&r.errs, pos, format, args) }

func (r *report) warnf(pos Pos, format string, args ...any) { r.add(&r.warnings, pos, format, args) }

func (r *report) add(list *pipeline.Errors, pos Pos, format string, args []any) {
	if len(*list) >= maxFound {
		return
	}
	message := display.Line(strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " "), maxMessage)
	*list = append(*list, pipeline.Error{File: r.path, Line: pos.Line, Column: pos.Column, Message: message})
}

func (r *report) full() bool { return len(r.errs) >= maxFound }

// Sorted orders errors by position and removes duplicates, which occur when an alias is used twice. If there are more
// than 50, it truncates the list and the last entry says so.
func Sorted(list pipeline.Errors) pipeline.Errors {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b pipeline.Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column, cmp.Compare(a.Message, b.Message))
	})
	if list = slices.Compact(list); len(list) > maxReported {
		list = list[:maxReported]
		list[maxReported-1].Message = "too many messages; the rest are not shown"
	}
	return list
}
