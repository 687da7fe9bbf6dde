package web_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestKeysPage(t *testing.T) {
	w, admin := adminOnFollower(t)
	const path = "/settings/keys"
	form := admin.formOf(admin.page(path), "Rotate", "the cluster&#39;s keys")
	confirmation := admin.post(path, form).Want(200).Body
	if _, started := w.Nodes["a"].State().KeyRotation(); started || !strings.Contains(confirmation, "host-a, host-b") {
		t.Fatalf("started without confirmation: %v; the page:\n%s", started, confirmation)
	}
	admin.post(path, form, "confirmed", "1").Want(200)
	if page := admin.page(path); !strings.Contains(page, string(fsm.RotationDistributing)) || strings.Contains(page, form) {
		t.Errorf("want the phase and no button during a rotation:\n%s", page)
	}
	admin.withToken(`{"name": "dev", "role": "developer"}`).get(path).Want(403)
}
