package executor

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/godbus/dbus/v5"
)

// fakeSystemd is a system bus with a systemd that manages units in system.slice. A unit has a directory under root.
type fakeSystemd struct {
	root string

	mu       sync.Mutex
	conns    []net.Conn
	units    map[string]map[string]string // properties by unit
	killMode string                       // of every service
	state    string                       // of the system
	denies   bool                         // it rejects every change
}

func newFakeSystemd(t *testing.T) *fakeSystemd {
	s := &fakeSystemd{root: t.TempDir(), units: make(map[string]map[string]string), killMode: "mixed"}
	listener, err := net.Listen("unix", filepath.Join(s.root, "bus"))
	if err := errors.Join(err, os.Mkdir(filepath.Join(s.root, engineSlice), 0o755)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+listener.Addr().String())
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { s.serve(conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return s
}

func (s *fakeSystemd) serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for line, err := in.ReadString('\n'); err == nil && line != "BEGIN\r\n"; line, err = in.ReadString('\n') {
		switch {
		case strings.HasPrefix(line, "AUTH EXTERNAL"):
			fmt.Fprint(conn, "OK 0123456789abcdef0123456789abcdef\r\n")
		case strings.Contains(line, "AUTH"):
			fmt.Fprint(conn, "REJECTED EXTERNAL\r\n")
		default:
			fmt.Fprint(conn, "ERROR\r\n")
		}
	}
	s.change(func() { s.conns = append(s.conns, conn) })
	for call, err := dbus.DecodeMessage(in); err == nil; call, err = dbus.DecodeMessage(in) {
		s.change(func() { s.respond(conn, call) })
	}
}

func (s *fakeSystemd) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *fakeSystemd) respond(conn net.Conn, call *dbus.Message) {
	const job = dbus.ObjectPath("/org/freedesktop/systemd1/job/1")
	headers := map[dbus.HeaderField]any{dbus.FieldReplySerial: call.Serial()}
	switch method := call.Headers[dbus.FieldMember].Value().(string); method {
	case "Hello", "AddMatch":
		sendMessage(conn, dbus.TypeMethodReply, headers, ":1.1")
	case "Get":
		properties := map[string]string{"KillMode": s.killMode, "SystemState": s.state}
		sendMessage(conn, dbus.TypeMethodReply, headers, dbus.MakeVariant(properties[call.Body[1].(string)]))
	default:
		if refusal := s.manage(method, call.Body); refusal != "" {
			headers[dbus.FieldErrorName] = "org.freedesktop." + refusal
			sendMessage(conn, dbus.TypeError, headers, refusal)
			return
		}
		if method == "SetUnitProperties" {
			sendMessage(conn, dbus.TypeMethodReply, headers)
			return
		}
		sendMessage(conn, dbus.TypeMethodReply, headers, job)
		for _, listener := range s.conns {
			sendMessage(listener, dbus.TypeSignal, map[dbus.HeaderField]any{
				dbus.FieldPath: dbus.ObjectPath("/org/freedesktop/systemd1"), dbus.FieldMember: "JobRemoved",
				dbus.FieldInterface: "org.freedesktop.systemd1.Manager",
			}, uint32(1), job, call.Body[0], "done")
		}
	}
}

// manage starts, stops or changes a unit, and returns the name of the error.
func (s *fakeSystemd) manage(method string, args []any) (refusal string) {
	name := args[0].(string)
	dir, exists := filepath.Join(s.root, engineSlice, name), s.units[name] != nil
	switch {
	case s.denies:
		return "DBus.Error.AccessDenied"
	case method == "StartTransientUnit" && exists:
		return "systemd1.UnitExists"
	case method == "StartTransientUnit":
		s.units[name] = make(map[string]string)
		_ = os.Mkdir(dir, 0o755)
	case !exists:
		return "systemd1.NoSuchUnit"
	case method == "StopUnit":
		delete(s.units, name)
		_ = os.RemoveAll(dir)
		return ""
	}
	for _, property := range args[2].([][]any) {
		if key := property[0].(string); key != "Description" {
			s.units[name][key] = fmt.Sprint(property[1].(dbus.Variant).Value())
		}
	}
	return ""
}

// properties returns a unit's properties, or nil if it does not exist.
func (s *fakeSystemd) properties(unit string) (found map[string]string) {
	s.change(func() { found = maps.Clone(s.units[unit]) })
	return found
}

func sendMessage(conn net.Conn, kind dbus.Type, headers map[dbus.HeaderField]any, body ...any) {
	m := dbus.Message{Type: kind, Headers: make(map[dbus.HeaderField]dbus.Variant), Body: body}
	if len(body) > 0 {
		headers[dbus.FieldSignature] = dbus.SignatureOf(body...)
	}
	for field, value := range headers {
		m.Headers[field] = dbus.MakeVariant(value)
	}
	_ = m.EncodeTo(conn, binary.LittleEndian) // the client may have closed the connection
}
