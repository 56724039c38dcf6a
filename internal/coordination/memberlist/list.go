package memberlist

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/jute"
)

// List has the members by the N of server.N.
type List map[uint64]Member

// The limits of a list that a client sends.
const (
	membersMax   = 255
	lineBytesMax = 600 // two names of hosts, and three ports
)

// Parse reads lines that are separated by commas or line breaks. version is 0 if no line has one.
func Parse(text string) (list List, version int64, err error) {
	list = List{}
	seats := map[string]string{}
	for line := range items(text) {
		if len(line) > lineBytesMax || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' || strings.ContainsRune(`<>&"\`, r) }) {
			return nil, 0, errors.New("a line is too long, or has characters that no address has")
		}
		name, value, _ := strings.Cut(line, "=")
		if name == "version" {
			if version, err = strconv.ParseInt(value, 16, 64); err != nil {
				return nil, 0, fmt.Errorf("%s is no hexadecimal number", line)
			}
			continue
		}
		if name = strings.TrimSpace(name); IsSeatKey(name) {
			if seats[name] = value; len(seats) > 2*membersMax {
				return nil, 0, errTooMany
			}
			continue
		}
		number, err := strconv.ParseUint(strings.TrimPrefix(name, "server."), 10, 31)
		if err != nil {
			return nil, 0, fmt.Errorf("%s does not begin with server.N=", line)
		}
		member, reason := ParseMember(value)
		if reason != "" {
			return nil, 0, fmt.Errorf("%s %s", line, reason)
		}
		if list[number] = member; len(list) > membersMax {
			return nil, 0, errTooMany
		}
	}
	if err := list.Divide(seats); err != nil {
		return nil, 0, err
	}
	return list, version, nil
}

var errTooMany = fmt.Errorf("an ensemble has at most %d members", membersMax)

func items(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
			if item = strings.TrimSpace(item); item != "" && !yield(item) {
				return
			}
		}
	}
}

// Numbers returns the members' numbers, ascending.
func (l List) Numbers() []uint64 { return slices.Sorted(maps.Keys(l)) }

// Lines returns the server.N, group.N and weight.N lines, each with a line break.
func (l List) Lines() string {
	var text strings.Builder
	for _, number := range l.Numbers() {
		fmt.Fprintf(&text, "server.%d=%s\n", number, l[number])
	}
	return text.String() + l.seatLines()
}

// HasSeveralAddresses reports whether any member has more than one address.
func (l List) HasSeveralAddresses() bool {
	return slices.ContainsFunc(l.Numbers(), func(number uint64) bool { return l[number].More != "" })
}

// Change returns the list that a reconfig asks for. It must have at least votersMin participants.
func (l List) Change(r *jute.ReconfigRequest, votersMin int) (next List, err error) {
	if r.NewMembers != "" {
		next, _, err = Parse(r.NewMembers)
	} else {
		next, err = l.with(r.Joining, r.Leaving)
	}
	if err != nil {
		return nil, err
	}
	return next, next.check(votersMin)
}

func (l List) with(joining, leaving string) (List, error) {
	next := maps.Clone(l)
	for item := range items(leaving) {
		number, err := strconv.ParseInt(item, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%.40q is not the number of a member", item)
		}
		delete(next, uint64(number))
	}
	joiners, _, err := Parse(joining)
	for number, member := range joiners {
		if member.ClientPort < 0 {
			return nil, fmt.Errorf("server.%d has no client port", number)
		}
		next[number] = member
	}
	if l.HasGroups() || joiners.HasGroups() {
		return nil, errors.New("a list with groups can only be replaced as a whole")
	}
	return next, err
}

func (l List) check(votersMin int) error {
	if len(l) > membersMax {
		return errTooMany
	}
	voters, taken := 0, map[string]uint64{}
	for _, number := range l.Numbers() {
		member := l[number]
		for _, one := range member.Addresses() {
			if other, twice := taken[one.BothPorts()]; twice {
				return fmt.Errorf("server.%d has the address of server.%d", number, other)
			}
			if one.QuorumPort == one.ElectionPort {
				return fmt.Errorf("server.%d has the same port twice", number)
			}
			taken[one.BothPorts()] = number
		}
		if !member.Observer {
			voters++
		}
	}
	if voters < votersMin {
		return fmt.Errorf("the list has %d participants, and needs %d", voters, votersMin)
	}
	return nil
}
