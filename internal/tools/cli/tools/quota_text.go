package tools

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// quotaText describes quotas as kafka-configs does.
func quotaText(quota kadm.DescribedClientQuota) string {
	var of []string
	for _, kind := range []struct{ name, text string }{{"user", "user-principal"}, {"client-id", "client-id"}, {"ip", "ip"}} {
		for _, component := range quota.Entity {
			switch {
			case component.Type != kind.name:
			case component.Name == nil:
				of = append(of, "the default "+kind.text)
			default:
				of = append(of, fmt.Sprintf("%s '%s'", kind.text, *component.Name))
			}
		}
	}
	values := slices.Clone(quota.Values)
	hashOrder(values, len(values), func(v kadm.ClientQuotaValue) int32 { return hashText(v.Key) })
	var texts []string
	for _, value := range values {
		texts = append(texts, value.Key+"="+javaDouble(value.Value))
	}
	return fmt.Sprintf("Quota configs for %s are %s", strings.Join(of, ", "), strings.Join(texts, ", "))
}

// javaDouble writes a number as Java does: 500000.0, 1.0E7.
func javaDouble(value float64) string {
	format := byte('f')
	if value >= 1e7 || value > 0 && value < 1e-3 {
		format = 'E'
	}
	digits, exponent, scientific := strings.Cut(strconv.FormatFloat(value, format, -1, 64), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if scientific {
		power, _ := strconv.Atoi(exponent) // FormatFloat has made it
		digits += "E" + strconv.Itoa(power)
	}
	return digits
}
