package nip19

import "strings"

// charset is the bech32 alphabet, indexed by 5-bit value.
const charset = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"

// checksumLen is the length of the checksum, in characters.
const checksumLen = 6

// encodeBech32 encodes data with the given prefix, which must be lowercase.
func encodeBech32(prefix string, data []byte) string {
	groups := regroup(data, 8, 5)
	if extraBits := len(data) * 8 % 5; extraBits > 0 {
		last := data[len(data)-1]
		groups = append(groups, last<<(5-extraBits)&31)
	}
	sum := polymod(prefix, append(groups, make([]byte, checksumLen)...)) ^ 1
	for i := range checksumLen {
		groups = append(groups, byte(sum>>(5*(checksumLen-1-i)))&31)
	}
	var text strings.Builder
	text.WriteString(prefix)
	text.WriteByte('1')
	for _, v := range groups {
		text.WriteByte(charset[v])
	}
	return text.String()
}

// decodeBech32 returns the lowercase prefix and the data of a bech32 string. It rejects mixed case
// and non-canonical padding.
func decodeBech32(text string) (prefix string, data []byte, ok bool) {
	for _, c := range []byte(text) {
		if c < 33 || c > 126 { // check before ToLower, which maps the Kelvin sign to "k"
			return "", nil, false
		}
	}
	lower := strings.ToLower(text)
	if text != lower && text != strings.ToUpper(text) {
		return "", nil, false
	}
	end := strings.LastIndexByte(lower, '1')
	if end < 1 || len(lower)-end-1 < checksumLen {
		return "", nil, false
	}
	prefix = lower[:end]
	groups := make([]byte, 0, len(lower)-end-1)
	for _, c := range []byte(lower[end+1:]) {
		v := strings.IndexByte(charset, c)
		if v < 0 {
			return "", nil, false
		}
		groups = append(groups, byte(v))
	}
	if polymod(prefix, groups) != 1 {
		return "", nil, false
	}
	groups = groups[:len(groups)-checksumLen]
	// Trailing bits are padding. There must be fewer than five, all zero.
	extraBits := len(groups) * 5 % 8
	if extraBits >= 5 || extraBits > 0 && groups[len(groups)-1]&(1<<extraBits-1) != 0 {
		return "", nil, false
	}
	return prefix, regroup(groups, 5, 8), true
}

// regroup converts between group widths, given in bits. It drops an incomplete final group.
func regroup(groups []byte, from, to int) []byte {
	out := make([]byte, 0, len(groups)*from/to+1+checksumLen)
	acc := 0
	bits := 0
	for _, g := range groups {
		acc = acc<<from | int(g)
		bits += from
		for bits >= to {
			bits -= to
			out = append(out, byte(acc>>bits&(1<<to-1)))
		}
		acc &= 1<<bits - 1
	}
	return out
}

// polymod is BIP-173's checksum over the prefix and the five-bit groups.
func polymod(prefix string, groups []byte) uint32 {
	generator := [5]uint32{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3}
	sum := uint32(1)
	add := func(v byte) {
		top := sum >> 25
		sum = sum&0x1ffffff<<5 ^ uint32(v)
		for i, g := range generator {
			if top>>i&1 == 1 {
				sum ^= g
			}
		}
	}
	for _, c := range []byte(prefix) {
		add(c >> 5)
	}
	add(0)
	for _, c := range []byte(prefix) {
		add(c & 31)
	}
	for _, g := range groups {
		add(g)
	}
	return sum
}
