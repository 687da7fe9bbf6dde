package engineclient

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestReadMessages(t *testing.T) {
	const progress = `{"status":"Downloading","id":"a1","progressDetail":{"current":1,"total":2}}` + "\r\n"
	want := []Message{{Status: "Downloading", Layer: "a1", Progress: Progress{Current: 1, Total: 2}}}
	reset := errors.New("connection reset")

	tests := map[string]struct {
		rest io.Reader
		want error
	}{
		"success":           {strings.NewReader(""), nil},
		"deprecated field":  {strings.NewReader(`{"error":"denied"}` + progress), Error("denied")},
		"current field":     {strings.NewReader(`{"errorDetail":{"message":"denied"}}`), Error("denied")},
		"partial message":   {strings.NewReader(`{"status":"Down`), io.ErrUnexpectedEOF},
		"broken connection": {iotest.ErrReader(reset), reset},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var got []Message
			response := io.MultiReader(strings.NewReader(progress), test.rest)
			err := ReadMessages(response, func(m Message) { got = append(got, m) })

			if !errors.Is(err, test.want) {
				t.Errorf("error = %v, want %v", err, test.want)
			}
			if !slices.Equal(got, want) {
				t.Errorf("messages = %+v, want %+v", got, want)
			}
		})
	}
}
