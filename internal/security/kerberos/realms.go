package kerberos

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
)

// readRealms reads a krb5.conf for the library, whose own reader knows only simple files.
func readRealms(c Config) (*config.Config, error) {
	p := &profile{values: map[string][]string{}}
	if _, err := os.Stat(c.Path); c.Realm == "" || !errors.Is(err, fs.ErrNotExist) {
		if err := p.read(c.Path, 0); err != nil {
			return nil, err
		}
	}
	if c.Realm != "" {
		p.realms = append(p.realms, c.Realm)
		p.values[pathOf("libdefaults", "default_realm")] = []string{c.Realm}
		p.values[pathOf("realms", c.Realm, "kdc")] = strings.Split(c.KDCs, ":")
	}
	// The library converts these.
	text := "[libdefaults]\n"
	for _, name := range []string{"clockskew", "ticket_lifetime", "renew_lifetime", "udp_preference_limit"} {
		if value := p.first(name); value != "" {
			text += name + " = " + value + "\n"
		}
	}
	realms, err := config.NewFromString(text)
	if err != nil {
		return nil, err
	}
	defaults := &realms.LibDefaults
	defaults.DefaultRealm = p.first("default_realm")
	defaults.DNSLookupKDC = !isFalse(p.first("dns_lookup_kdc")) // for realms without a kdc
	defaults.DNSCanonicalizeHostname = !isFalse(p.first("dns_canonicalize_hostname"))
	defaults.Forwardable, defaults.Proxiable = isTrue(p.first("forwardable")), isTrue(p.first("proxiable"))
	if defaults.PermittedEnctypeIDs, err = encryptions(p.first("permitted_enctypes"), usual); err != nil {
		return nil, fmt.Errorf("permitted_enctypes: %w", err)
	}
	if defaults.DefaultTktEnctypeIDs, err = encryptions(p.first("default_tkt_enctypes"), defaults.PermittedEnctypeIDs); err != nil {
		return nil, fmt.Errorf("default_tkt_enctypes: %w", err)
	}
	if defaults.DefaultTGSEnctypeIDs, err = encryptions(p.first("default_tgs_enctypes"), defaults.PermittedEnctypeIDs); err != nil {
		return nil, fmt.Errorf("default_tgs_enctypes: %w", err)
	}
	for _, name := range p.realms {
		if slices.ContainsFunc(realms.Realms, func(r config.Realm) bool { return r.Realm == name }) {
			continue // it has several blocks
		}
		realm := config.Realm{Realm: name}
		for _, server := range words(strings.Join(p.values[pathOf("realms", name, "kdc")], " ")) {
			address, err := kdcAddress(server)
			if err != nil {
				return nil, fmt.Errorf("realm %s: %w", name, err)
			}
			realm.KDC = append(realm.KDC, address)
		}
		realms.Realms = append(realms.Realms, realm)
	}
	for key, values := range p.values {
		if domain, found := strings.CutPrefix(key, pathOf("domain_realm", "")); found {
			realms.DomainRealm[strings.ToLower(domain)] = values[0]
		}
	}
	return realms, nil
}

// words splits a list.
func words(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || c == '\t' || c == ',' })
}

func isTrue(value string) bool {
	return slices.Contains([]string{"1", "on", "t", "true", "y", "yes"}, strings.ToLower(value))
}

func isFalse(value string) bool {
	return slices.Contains([]string{"0", "f", "false", "n", "nil", "no", "off"}, strings.ToLower(value))
}

// kdcAddress adds the usual port to the address of a server.
func kdcAddress(server string) (string, error) {
	if strings.Contains(server, "/") {
		return "", fmt.Errorf("kdc %s: only host and port are supported", server)
	}
	if _, _, err := net.SplitHostPort(server); err == nil {
		return server, nil
	}
	return net.JoinHostPort(strings.Trim(server, "[]"), "88"), nil
}

// usual are the encryption types that are used unless krb5.conf chooses.
var usual = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
	etypeID.DES3_CBC_SHA1_KD, etypeID.RC4_HMAC,
}

// families are names for several encryption types.
var families = map[string][]int32{"aes": usual[:4], "des3": usual[4:5], "rc4": usual[5:], "arcfour": usual[5:]}

// encryptions reads a list of encryption types. Those that the library does not know are left out.
func encryptions(text string, standard []int32) ([]int32, error) {
	if text == "" {
		return standard, nil
	}
	var chosen []int32
	for _, word := range words(strings.ToLower(text)) {
		name := strings.TrimLeft(word, "+-")
		types := families[name]
		if id := etypeID.EtypeSupported(name); id != 0 {
			types = []int32{id}
		} else if name == "default" {
			types = standard
		}
		for _, id := range types {
			chosen = slices.DeleteFunc(chosen, func(other int32) bool { return other == id && word[0] == '-' })
			if word[0] != '-' && !slices.Contains(chosen, id) {
				chosen = append(chosen, id)
			}
		}
	}
	if len(chosen) == 0 {
		return nil, errors.New("none of the encryption types is supported; add aes256-cts")
	}
	return chosen, nil
}
