package dockerproxy

// This file changes the requests of a job.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/client"
)

// route returns the path of a request without the API version, or "" if the request has another method.
func route(req *http.Request, method string) string {
	if req.Method != method {
		return ""
	}
	name := path.Clean(req.URL.Path)
	if version, rest, ok := strings.Cut(strings.TrimPrefix(name, "/"), "/"); ok && strings.Trim(version, "0123456789.") == "v" {
		return "/" + rest
	}
	return name
}

// rewriteQuery changes the parameters of requests that could leave objects behind or remove those of others.
func (p *proxy) rewriteQuery(req *http.Request) {
	query := req.URL.Query()
	switch route(req, http.MethodPost) {
	case "/build": // the container of a failed instruction has no label
		query.Set("forcerm", "1")
	case "/commit": // other containers would inherit the label from the image
		query.Add("changes", fmt.Sprintf(`LABEL %q=""`, p.cfg.Label))
	case "/containers/prune", "/networks/prune", "/volumes/prune":
		filters, err := parseFilters(query.Get("filters"))
		if err != nil {
			return // the engine rejects it
		}
		text, _ := json.Marshal(filters.Add("label", p.cfg.Label+"="+p.cfg.Value)) // strings always encode
		query.Set("filters", string(text))
	default:
		return
	}
	req.URL.RawQuery = query.Encode()
}

// parseFilters decodes the parameter "filters". Like the engine, it accepts a set or a list of values for each key.
// The result is not nil, and has no key without a value.
func parseFilters(text string) (client.Filters, error) {
	data := []byte(cmp.Or(text, "{}"))
	filters := make(client.Filters)

	var sets map[string]map[string]bool
	if json.Unmarshal(data, &sets) == nil {
		for key, set := range sets {
			for value := range set {
				filters.Add(key, value)
			}
		}
		return filters, nil
	}

	var lists map[string][]string
	if err := json.Unmarshal(data, &lists); err != nil {
		return nil, err
	}
	for key, list := range lists {
		if len(list) > 0 {
			filters.Add(key, list...)
		}
	}
	return filters, nil
}

// editFunc changes the body of a request.
type editFunc func(ctx context.Context, body object) error

// editorOf returns the function for a request that creates an object, and nil for other requests.
func (p *proxy) editorOf(req *http.Request) editFunc {
	switch route(req, http.MethodPost) {
	case "/containers/create":
		return p.editContainer
	case "/networks/create":
		return func(_ context.Context, body object) error { return p.addLabel(body) }
	case "/volumes/create":
		return func(_ context.Context, body object) error {
			return errors.Join(p.addLabel(body), p.translateDevice(body))
		}
	}
	return nil
}

func editJSON(data []byte, edit func(object) error) ([]byte, error) {
	body := make(object)
	if err := json.Unmarshal(data, &body); err != nil || body == nil {
		return nil, errors.New("the body is not a JSON object")
	}
	if err := edit(body); err != nil {
		return nil, err
	}
	return json.Marshal(body)
}

// addLabel adds the job's label to the field Labels of o.
func (p *proxy) addLabel(o object) error {
	return update(o, "Labels", func(labels map[string]string) (map[string]string, error) {
		all := make(map[string]string)
		maps.Copy(all, labels)
		all[p.cfg.Label] = p.cfg.Value
		return all, nil
	})
}

// translateDevice translates the path of a volume that the local driver bind-mounts.
func (p *proxy) translateDevice(volume object) error {
	return update(volume, "DriverOpts", func(options map[string]string) (map[string]string, error) {
		if device, ok := options["device"]; ok {
			var readOnly bool
			if options["device"], readOnly = p.hostPath(device); readOnly {
				options["o"] = withReadOnly(options["o"])
			}
		}
		return options, nil
	})
}

// hostPath returns the host's path for a path in the job's container, and reports whether the job can only read it.
// Other paths are returned unchanged.
func (p *proxy) hostPath(name string) (host string, readOnly bool) {
	clean := path.Clean(name)
	for dir := clean; path.IsAbs(dir) && dir != "/"; dir = path.Dir(dir) {
		if host, ok := p.cfg.Paths[dir]; ok {
			return host + strings.TrimPrefix(clean, dir), p.cfg.ReadOnly[dir]
		}
	}
	return name, false
}

// withReadOnly returns a comma-separated list of mount options with "ro" and without "rw".
func withReadOnly(options string) string {
	replaced := func(option string) bool { return option == "" || option == "ro" || option == "rw" }
	others := slices.DeleteFunc(strings.Split(options, ","), replaced)
	return strings.Join(append(others, "ro"), ",")
}

// object is a JSON object whose unknown fields are preserved. Like the engine, it ignores the letter case of keys.
type object map[string]json.RawMessage

// keys returns the spellings of key in o.
func (o object) keys(key string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o)), func(k string) bool { return !strings.EqualFold(k, key) })
}

// get returns the value of a field, or the zero value if there is none.
func get[T any](o object, key string) (value T, err error) {
	for _, k := range o.keys(key) {
		if err := json.Unmarshal(o[k], &value); err != nil {
			return value, fmt.Errorf("%s: %w", key, err)
		}
	}
	return value, nil
}

// update replaces the value of a field with the result of change.
func update[T any](o object, key string, change func(T) (T, error)) error {
	value, err := get[T](o, key)
	if err == nil {
		value, err = change(value)
	}
	if err != nil {
		return err
	}
	for _, k := range o.keys(key) {
		delete(o, k)
	}
	o[key], err = json.Marshal(value)
	return err
}

// updateObject calls edit with the object in a field, which it creates if necessary.
func updateObject(o object, key string, edit func(object) error) error {
	return update(o, key, func(inner object) (object, error) {
		if inner == nil {
			inner = make(object)
		}
		return inner, edit(inner)
	})
}
