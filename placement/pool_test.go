package placement

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// W9: keys map to chains as the published vectors of FNV-1a, of SHA-256 and of the manual say, and the
// pool reserves exactly those ids.
func TestW9Vectors(t *testing.T) {
	slots, onDemand := &Pool{ID: "rooms", Slots: 1000}, &Pool{ID: "rooms", OnDemand: true}
	manual := &Pool{ID: "rooms", Slots: 1024}
	for _, x := range []struct {
		pool *Pool
		key  string
		want ChainID
	}{
		{slots, "a", slots.Slot(0xaf63dc4c8601ec8c % 1000)},
		{slots, "foobar", slots.Slot(0x85944171f73967e8 % 1000)},
		{manual, "a", "rooms-140"},
		{manual, "ann@example.org", "rooms-582"},
		{manual, "größe", "rooms-218"},
		{onDemand, "a", "rooms-ca978112ca1bbdcafac231b39a23dc4d"},
		{onDemand, "ann@example.org", "rooms-438c4c7afe600cdf1e455c369bec76dc"},
		{onDemand, "größe", "rooms-d353a2671b67afff0941ae456e5c76e9"},
		{onDemand, "abc", "rooms-ba7816bf8f01cfea414140de5dae2223"},
		{onDemand, "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", "rooms-248d6a61d20638b8e5c026930c3e6039"},
	} {
		if got, err := x.pool.ChainOf(x.key); got != x.want || err != nil || !x.pool.Reserves(got) {
			t.Errorf("%q maps to %s (%v), want %s", x.key, got, err, x.want)
		}
	}
	for _, key := range []string{"", "\xff", strings.Repeat("k", KeyBytesMax+1)} {
		if _, err := onDemand.ChainOf(key); err == nil {
			t.Errorf("the key %.10q is accepted", key)
		}
	}
	for _, id := range []ChainID{
		"rooms", "7", "rooms-", "rooms-1000", "rooms-07", "rooms--0", "rooms--1", "rooms-a-1", "roomy-1",
		"rooms-BA7816BF8F01CFEA414140DE5DAE2223", "rooms-ba7816bf8f01-fea414140de5dae2223", "rooms-ba7816bf",
	} {
		if slots.Reserves(id) || onDemand.Reserves(id) {
			t.Errorf("%s is reserved", id)
		}
	}
}

// The spec of a pool's chain may have labels, a weight and a policy. Every other field, also a future one,
// is about copies and must be refused by name.
func TestSpecOfPool(t *testing.T) {
	allowed := []string{"Pool", "Owned", "Labels", "Weight", "Policy", "OnSilence"}
	allowed = append(allowed, "Floor", "Gap", "Cooldown", "Require", "Prefer")
	_, err := Spec{Pool: "p", OnSilence: SilenceContinue}.Normalize()
	if err == nil || !strings.HasPrefix(err.Error(), "on_silence: a chain of a pool has that of its pool") {
		t.Errorf("OnSilence: %v", err)
	}
	got, err := Spec{Pool: "p", Labels: Labels{{"a", "b"}}, Weight: 5, Policy: PolicyPinned}.Normalize()
	if again, _ := got.Normalize(); err != nil || !got.Owned || got.Desired != 0 || !again.Equal(&got) {
		t.Errorf("%+v, %v", got, err)
	}
	for field := range reflect.TypeFor[Spec]().Fields() {
		if slices.Contains(allowed, field.Name) {
			continue
		}
		s := Spec{Pool: "p"}
		switch v := reflect.ValueOf(&s).Elem().FieldByName(field.Name); v.Kind() {
		case reflect.Pointer:
			v.Set(reflect.New(field.Type.Elem()))
		case reflect.Slice:
			v.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.String:
			v.SetString("none")
		default:
			v.SetInt(1)
		}
		_, err := s.Normalize()
		if err == nil || !strings.HasPrefix(strings.ReplaceAll(err.Error(), "_", ""), strings.ToLower(field.Name)+": it is about copies") {
			t.Errorf("%s: %v", field.Name, err)
		}
	}
}
