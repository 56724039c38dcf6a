package zkclient

import "testing"

func TestIPv6WithoutBrackets(t *testing.T) {
	for server, want := range map[string]string{
		"::1": "[::1]:2181", "::1:2182": "[::1]:2182", "::1:32181": "[::1]:32181", "0:0:0:0:0:0:0:1:80": "[0:0:0:0:0:0:0:1]:80",
		"fd00::1:2": "[fd00::1:2]:2181", "fd00::2182": "[fd00::2182]:2181", "fd00::1:abcd": "[fd00::1:abcd]:2181",
	} {
		if got, err := withPort(server); got != want {
			t.Errorf("%s: %s, %v", server, got, err)
		}
	}
}
