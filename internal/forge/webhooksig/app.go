package webhooksig

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// AppSecret returns the secret of a GitHub App's own webhook. It is derived from the App's private key, so it needs no
// storage, and changes with that key.
func AppSecret(privateKey string) string {
	return hexHMAC(privateKey, []byte("narwhal: the App's webhook"))
}

// VerifyApp reports whether signature is the header X-Hub-Signature-256 of the App's webhook for body.
func VerifyApp(privateKey, signature string, body []byte) bool {
	return hmac.Equal([]byte(signature), []byte("sha256="+hexHMAC(AppSecret(privateKey), body)))
}

func hexHMAC(key string, data []byte) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(data)
	return hex.EncodeToString(mac.Sum(nil))
}
