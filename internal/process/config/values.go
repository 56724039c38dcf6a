package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// text returns a key's value or default. If there is neither, given is false.
func (s *settings) text(name string) (value string, given bool) {
	if value, found := s.values[name]; found {
		return value, true
	}
	k := s.table.byName[name]
	if k == nil {
		panic(fmt.Sprintf("config: %s is asked for but not in the table", name))
	}
	if k.fallback == unset {
		return "", false
	}
	return k.fallback, true
}

// str returns "" if a key has no value.
func (s *settings) str(name string) string {
	value, _ := s.text(name)
	return value
}

func (s *settings) list(name string) []string { return list(s.str(name)) }

func (s *settings) bool(name string) bool { return strings.EqualFold(s.str(name), "true") }

// whole returns 0 if a key has no value.
func (s *settings) whole(name string) int64 {
	value, _ := strconv.ParseInt(s.str(name), 10, 64)
	return value
}

func (s *settings) double(name string) float64 {
	value, _ := strconv.ParseFloat(javaDouble(s.str(name)), 64)
	return value
}

func (s *settings) int(name string) int     { return int(s.whole(name)) }
func (s *settings) int32(name string) int32 { return int32(s.whole(name)) }
func (s *settings) int16(name string) int16 { return int16(s.whole(name)) }

// ms returns a key in milliseconds as a duration.
func (s *settings) ms(name string) time.Duration { return duration(s.whole(name), time.Millisecond) }

// forever replaces all longer times. It can be added to the present time and to another duration
// without an overflow.
const forever = 100 * 365 * 24 * time.Hour

// duration multiplies without overflow.
func duration(count int64, unit time.Duration) time.Duration {
	most := int64(forever / unit)
	return time.Duration(max(-most, min(count, most))) * unit
}

// require reports a problem with the current value of a key unless ok is true.
func (s *settings) require(ok bool, name, reason, remedy string) {
	if !ok {
		s.problems.add(name, s.str(name), reason, remedy)
	}
}
