// Package nip44 implements version 2 of the encrypted payloads of NIP-44.
package nip44

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"golang.org/x/crypto/chacha20"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// A payload is the version, a nonce, the padded ciphertext and a MAC.
const (
	version    = 2
	nonceBytes = 32
	headBytes  = 1 + nonceBytes
	minPayload = headBytes + 2 + 32 + sha256.Size
)

// ErrInvalid is returned for a payload that is malformed, was modified or is for other keys.
var ErrInvalid = errors.New("invalid NIP-44 payload")

// Encrypt returns a payload that only secret and peer can read. text must have 1 to 65,535 bytes.
func Encrypt(secret *nostr.SecretKey, peer nostr.PubKey, text string) (string, error) {
	if text == "" || len(text) > math.MaxUint16 {
		return "", fmt.Errorf("encrypt %d bytes: NIP-44 takes 1 to %d", len(text), math.MaxUint16)
	}
	payload := make([]byte, headBytes+2+paddedLength(len(text)))
	payload[0] = version
	_, _ = rand.Read(payload[1:headBytes]) // never fails
	stream, macKey, err := messageKeys(secret, peer, payload[1:headBytes])
	if err != nil {
		return "", err
	}
	body := payload[headBytes:]
	binary.BigEndian.PutUint16(body, uint16(len(text)))
	copy(body[2:], text)
	stream.XORKeyStream(body, body)
	return base64.StdEncoding.EncodeToString(append(payload, authenticate(macKey, payload[1:])...)), nil
}

// Decrypt returns the text of a payload between secret and peer, or [ErrInvalid].
func Decrypt(secret *nostr.SecretKey, peer nostr.PubKey, encoded string) (string, error) {
	payload, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(payload) < minPayload || payload[0] != version {
		return "", ErrInvalid
	}
	stream, macKey, err := messageKeys(secret, peer, payload[1:headBytes])
	if err != nil {
		return "", err
	}
	end := len(payload) - sha256.Size
	if !hmac.Equal(payload[end:], authenticate(macKey, payload[1:end])) {
		return "", ErrInvalid
	}
	body := bytes.Clone(payload[headBytes:end])
	stream.XORKeyStream(body, body)
	n := int(binary.BigEndian.Uint16(body))
	if n == 0 || len(body) != 2+paddedLength(n) {
		return "", ErrInvalid
	}
	return string(body[2 : 2+n]), nil
}

func messageKeys(
	secret *nostr.SecretKey, peer nostr.PubKey, nonce []byte,
) (stream *chacha20.Cipher, macKey []byte, err error) {
	point, err := schnorr.ParsePubKey(peer[:])
	if err != nil {
		return nil, nil, ErrInvalid
	}
	raw, _ := hex.DecodeString(secret.Hex()) // always valid
	scalar, _ := btcec.PrivKeyFromBytes(raw)
	keys, err := hkdf.Key(sha256.New, btcec.GenerateSharedSecret(scalar, point), []byte("nip44-v2"), string(nonce), 76)
	if err != nil {
		return nil, nil, fmt.Errorf("derive message keys: %w", err)
	}
	stream, err = chacha20.NewUnauthenticatedCipher(keys[:32], keys[32:44])
	return stream, keys[44:], err
}

func authenticate(key, data []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(data)
	return mac.Sum(nil)
}

// paddedLength rounds n up to an eighth of the next power of two, and to at least 32.
func paddedLength(n int) int {
	chunk := max(1<<bits.Len(uint(n-1))/8, 32)
	return (n + chunk - 1) / chunk * chunk
}
