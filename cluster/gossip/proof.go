package gossip

import (
	"crypto/hmac"
	"crypto/sha256"
	"slices"
)

// Prove returns a MAC of the subject under each key, starting with the one that encrypts. For nil
// keys, it returns none.
func (k *Keys) Prove(subject string) [][]byte {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var macs [][]byte
	for _, key := range k.ring.GetKeys() {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte("holdfast gossip key proof\x00" + subject))
		macs = append(macs, mac.Sum(nil))
	}
	return macs
}

// Accepts reports whether this node can gossip with a peer whose [Keys.Prove] has returned macs. That is
// so if each node has the key with which the other encrypts, or if neither has a key.
func (k *Keys) Accepts(subject string, macs [][]byte) bool {
	own := k.Prove(subject)
	if len(own) == 0 || len(macs) == 0 {
		return len(own) == len(macs)
	}
	has := func(all [][]byte, want []byte) bool {
		return slices.ContainsFunc(all, func(mac []byte) bool { return hmac.Equal(mac, want) })
	}
	return has(own, macs[0]) && has(macs, own[0])
}
