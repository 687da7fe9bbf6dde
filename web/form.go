package web

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// form describes a form of a settings page, and the API call that submitting it makes. A form without fields is
// rendered as a single button.
type form struct {
	ID     string // unique on the page; see formID
	Title  string
	Button string
	Target string // name of the item that a button acts on, for screen readers
	Fields []*field
	// Confirm is set for a destructive action, which must have no fields. The user sees the text and confirms first.
	Confirm string
	Error   string // an error that belongs to no single field

	submit func(values) (outcome, error)
}

// formID returns the ID of the form that performs action on the item with the given key.
func formID(action string, key ...string) string {
	return action + "-" + url.QueryEscape(strings.Join(key, ":"))
}

// fieldKind selects a field's control. settings.html has the markup of each kind.
type fieldKind string

const (
	textField        fieldKind = "text"
	urlField         fieldKind = "url" // a password in the URL is never sent back to the browser
	linesField       fieldKind = "lines"
	passwordField    fieldKind = "password"     // never sent back to the browser
	secretLinesField fieldKind = "secret-lines" // never sent back to the browser
	selectField      fieldKind = "select"
	checkboxesField  fieldKind = "checkboxes"
	amountField      fieldKind = "amount" // a number, followed by one of the field's Suffixes
	grantsField      fieldKind = "grants" // any of the field's Options, each followed by one of its Suffixes
)

// maxSuggestions limits the Suggestions of a field.
const maxSuggestions = 100

// field is one input of a form.
type field struct {
	Name        string // the name in the API, so that the API's errors can be matched to the field
	Kind        fieldKind
	Label       string
	Help        string
	Placeholder string
	Required    bool
	Options     []option
	Suffixes    []option
	Suggestions []string // for a textField, which also accepts other values
	Value       string
	Unit        string   // the selected suffix of an amountField
	Checked     []string // values of a checkboxesField or grantsField
	Error       string
	Focus       bool
}

// option is one choice of a selectField or checkboxesField.
type option struct{ Value, Label string }

// options returns options that are labeled with their values.
func options[S ~string](all ...S) []option {
	out := make([]option, len(all))
	for i, value := range all {
		out[i] = option{string(value), string(value)}
	}
	return out
}

// IsChecked reports whether the checkbox with the given value is checked.
func (f *field) IsChecked(value string) bool { return slices.Contains(f.Checked, value) }

// values holds a submitted form's input, by field name.
type values struct{ url.Values }

// list splits a field at commas and white space.
func (v values) list(name string) []string {
	return strings.Fields(strings.ReplaceAll(v.Get(name), ",", " "))
}

// text returns a field's value. It removes the line break that often ends a copied line, but keeps the last line break
// of a value with several lines, such as a private key.
func (v values) text(name string) string {
	if line := strings.TrimSuffix(v.Get(name), "\n"); !strings.Contains(line, "\n") {
		return line
	}
	return v.Get(name)
}

// urlPassword matches the user name and password in a URL.
var urlPassword = lazyregexp.New(`://[^/@]*:[^/]*@`)

// bind reads the fields from a request. It keeps their values, except secrets, for showing the form again.
func (f *form) bind(posted url.Values) values {
	in := values{url.Values{}}
	for _, fd := range f.Fields {
		text := strings.ReplaceAll(posted.Get(fd.Name), "\r\n", "\n") // browsers send every line break as CRLF
		switch fd.Kind {
		case checkboxesField, grantsField:
			fd.Checked = slices.DeleteFunc(slices.Clone(posted[fd.Name]), func(value string) bool { return value == "" })
			in.Values[fd.Name] = fd.Checked
			continue
		case amountField:
			text = strings.TrimSpace(text)
			fd.Value, fd.Unit = text, posted.Get(fd.Name+"-unit")
			if text != "" {
				text += fd.Unit
			}
		case textField, selectField:
			text = strings.TrimSpace(text)
			fd.Value = text
		case urlField:
			text = strings.TrimSpace(text)
			fd.Value = urlPassword.ReplaceAllString(text, "://")
		case linesField:
			fd.Value = text
		case passwordField, secretLinesField:
		}
		in.Set(fd.Name, text)
	}
	return in
}

// run submits the form. If that fails, it records the error in the form and returns an HTTP error status.
func (f *form) run(posted url.Values) (out outcome, status int) {
	in := f.bind(posted)
	for _, fd := range f.Fields {
		if fd.Required && in.Get(fd.Name) == "" {
			fd.Error = "This field is required."
		}
	}
	if f.Failed() {
		return outcome{}, http.StatusUnprocessableEntity
	}
	out, err := f.submit(in)
	if err == nil {
		return out, http.StatusOK
	}
	problem, ok := errors.AsType[*api.Problem](err)
	if !ok {
		problem = newProblem(http.StatusInternalServerError, api.CodeInternal, "%s", err)
	}
	f.reject(problem)
	return outcome{}, problem.Status
}

// reject shows a problem beside the fields that it names, or else above the form's button.
func (f *form) reject(problem *api.Problem) {
	if len(problem.Errors) == 0 {
		// A handler's message starts with the name of the invalid input: `url: must be…` or `invalid name "x"…`.
		f.setError(firstWord(strings.TrimPrefix(problem.Detail, "invalid ")), problem.Detail, problem.Detail)
	}
	for _, detail := range problem.Errors {
		_, name, _ := strings.Cut(detail.Location, ".") // such as body.repos[2]
		f.setError(firstWord(name), detail.Message, strings.TrimSpace(name+" "+detail.Message))
	}
}

// setError sets the error of the named field to message. If there is no such field, it adds fallback to f.Error.
func (f *form) setError(name, message, fallback string) {
	if i := slices.IndexFunc(f.Fields, func(fd *field) bool { return fd.Name == name }); i >= 0 {
		f.Fields[i].Error = message
		return
	}
	f.Error = strings.TrimSpace(f.Error + "\n" + fallback)
}

func firstWord(text string) string {
	if i := strings.IndexAny(text, " :["); i >= 0 {
		return text[:i]
	}
	return text
}

// Failed reports whether the form was submitted and rejected.
func (f *form) Failed() bool {
	return f.Error != "" || slices.ContainsFunc(f.Fields, func(fd *field) bool { return fd.Error != "" })
}

// focus puts the cursor in the first invalid field, or else in the first field. That also scrolls the form into view.
func (f *form) focus() {
	if len(f.Fields) > 0 {
		f.Fields[max(0, slices.IndexFunc(f.Fields, func(fd *field) bool { return fd.Error != "" }))].Focus = true
	}
}

// outcome is the result of a form that the API accepted.
type outcome struct {
	// Notice and Page are sent in the response itself, so they can hold a secret. If both are nil, the browser is
	// redirected.
	Notice *notice
	Page   *settingsPage // replaces the form's page
	Done   string        // key in doneNotices
	Sent   bool          // the form has already responded, with a download
	Next   string        // path to redirect to; the default is the form's page
}

// notice is a message at the top of a settings page.
type notice struct {
	Text   string
	Bad    bool
	Secret *copyField // a value that cannot be shown again
}

// Outcomes of most forms.
var (
	saved   = outcome{Done: "saved"}
	removed = outcome{Done: "removed"}
)

// doneNotices holds the messages that a redirect can request. A URL carries only the key, so a link from another
// site cannot put its own text on a page.
var doneNotices = map[string]string{saved.Done: "Saved.", removed.Done: "Removed."}
