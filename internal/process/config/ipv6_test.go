package config

import (
	"maps"
	"testing"
)

func TestLimitsOfIPv6Addresses(t *testing.T) {
	got, err := parseAddressLimits("[::1]:5, fd00::2:7")
	if !maps.Equal(got, map[string]int{"::1": 5, "fd00::2": 7}) {
		t.Errorf("%v, %v", got, err)
	}
}
