// Package pushdevice holds a browser's side of a Web Push subscription, for tests.
package pushdevice

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

// Sizes in the header of an aes128gcm body (RFC 8188): the salt, the record size and key length, and
// the sender's key.
const (
	saltSize   = 16
	keyOffset  = saltSize + 4 + 1
	headerSize = keyOffset + 65
)

// Device has the keys of one subscription.
type Device struct {
	key  *ecdh.PrivateKey
	auth [16]byte
}

// New returns a Device with random keys.
func New() *Device {
	d := &Device{}
	d.key, _ = ecdh.P256().GenerateKey(rand.Reader) // the system's source does not fail
	rand.Read(d.auth[:])
	return d
}

// Subscription returns the request that registers the device at an endpoint.
func (d *Device) Subscription(endpoint string) api.PushSubscription {
	encode := base64.RawURLEncoding.EncodeToString
	return api.PushSubscription{
		Name: "Test device", Endpoint: endpoint,
		Keys: api.Keys{P256dh: encode(d.key.PublicKey().Bytes()), Auth: encode(d.auth[:])},
	}
}

// Read decrypts the body of a push request (RFC 8291).
func (d *Device) Read(r io.Reader) (push api.Push, err error) {
	body, err := io.ReadAll(io.LimitReader(r, 4096))
	if err != nil || len(body) < headerSize {
		return push, errors.Join(errors.New("the body is incomplete"), err)
	}
	sender, err := ecdh.P256().NewPublicKey(body[keyOffset:headerSize])
	if err != nil {
		return push, err
	}
	shared, err := d.key.ECDH(sender)
	if err != nil {
		return push, err
	}
	info := slices.Concat([]byte("WebPush: info\x00"), d.key.PublicKey().Bytes(), sender.Bytes())
	// These fail only for invalid lengths.
	secret, _ := hkdf.Key(sha256.New, shared, d.auth[:], string(info), 32)
	key, _ := hkdf.Key(sha256.New, secret, body[:saltSize], "Content-Encoding: aes128gcm\x00", 16)
	nonce, _ := hkdf.Key(sha256.New, secret, body[:saltSize], "Content-Encoding: nonce\x00", 12)
	block, _ := aes.NewCipher(key)
	gcm, _ := cipher.NewGCM(block)
	padded, err := gcm.Open(nil, nonce, body[headerSize:], nil)
	if err != nil {
		return push, fmt.Errorf("decrypt: %w", err)
	}
	err = json.Unmarshal([]byte(strings.TrimRight(string(padded), "\x00\x02")), &push)
	return push, err
}
