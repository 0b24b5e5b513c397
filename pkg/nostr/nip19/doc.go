// Package nip19 encodes and decodes the NIP-19 identifiers npub, note, nprofile, nevent and naddr.
// They are for display and user input only; frames and filters use hex. Only [ParseSecretKey]
// accepts a secret key (nsec), so that a secret key cannot be published by mistake.
//
// The package includes a small bech32 (BIP-173) implementation because the usual library pulls in
// the dependencies of a Bitcoin node.
package nip19
