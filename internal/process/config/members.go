package config

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/coordination/memberlist"
)

// Member is one server.N line.
type Member = memberlist.Member

// ListVersion is the version of the list of members, which Apache ZooKeeper has in the name of the
// dynamicConfigFile. Without one it is the first zxid if reconfig is enabled, and otherwise 0.
func (c *Zoo) ListVersion() int64 {
	version, err := strconv.ParseInt(strings.TrimPrefix(filepath.Ext(c.Values["dynamicConfigFile"]), "."), 16, 64)
	switch {
	case err == nil:
		return version
	case c.Reconfig:
		return 1 << 32
	}
	return 0
}

// withDynamicFile adds the members from the file that dynamicConfigFile names. An Apache server with
// reconfigEnabled moves the server.N lines there when it first starts.
func withDynamicFile(values map[string]string) (map[string]string, Problems) {
	path := strings.TrimSpace(values["dynamicConfigFile"])
	if path == "" {
		return values, nil
	}
	const remedy = "name the file with the server.N lines, or remove dynamicConfigFile and write them into zoo.cfg"
	var problems Problems
	var listed map[string]string
	data, err := os.ReadFile(path)
	if err == nil {
		listed, err = ParseProperties(data)
	}
	if err != nil {
		problems.add("dynamicConfigFile", path, "cannot be read ("+err.Error()+")", remedy)
		return values, problems
	}
	all := maps.Clone(values)
	for _, name := range sortedKeys(values) {
		if isMemberKey(name) {
			problems.add(name, values[name], "is set beside dynamicConfigFile="+path+", which lists the members", "remove one of the two lists")
		}
	}
	for _, name := range sortedKeys(listed) {
		switch {
		case isMemberKey(name):
			all[name] = listed[name]
		case name != "version": // of the list; Apache's server has it in the file's name
			problems.add(name, "", "does not belong into "+path, "write it into zoo.cfg")
		}
	}
	if !slices.ContainsFunc(sortedKeys(listed), func(name string) bool { return strings.HasPrefix(name, "server.") }) {
		problems.add("dynamicConfigFile", path, "has no server.N line", remedy)
	}
	return all, problems
}

func isMemberKey(name string) bool {
	family, _, _ := strings.Cut(name, ".")
	return family == "server" || family == "group" || family == "weight"
}

// member takes the keys that say who belongs to the ensemble, and whose votes count how much.
func (s *settings) member(c *Zoo, name, value string) bool {
	family, suffix, _ := strings.Cut(name, ".")
	switch family {
	case "server":
		id, err := strconv.ParseUint(suffix, 10, 31)
		if err != nil {
			s.problems.add(name, value, "the name of a member is server.N with a number N", "write server.1=host:2888:3888")
			return true
		}
		member, reason := memberlist.ParseMember(value)
		if reason != "" {
			s.problems.add(name, value, reason, "write host:quorumPort:electionPort, optionally ;clientPort")
			return true
		}
		c.Members[id] = member
	case "group", "weight":
		if s.seats == nil {
			s.seats = map[string]string{}
		}
		s.seats[name] = value
	default:
		return false
	}
	return true
}

// members checks the server.N lines and finds this member's own.
func (s *settings) members(c *Zoo, myid string) {
	s.require(len(c.Members) > 0 || !strings.EqualFold(s.values["standaloneEnabled"], "false"), "standaloneEnabled", "is false, and there is no server.N line",
		"write the lines of all members, or remove standaloneEnabled")
	c.SeveralAddresses = s.bool("multiAddress.enabled")
	s.require(c.SeveralAddresses || !c.Members.HasSeveralAddresses(), "multiAddress.enabled", "is false, and a member has several addresses", "set it to true, or give each member one")
	if _, err := os.Stat(filepath.Join(c.DataDir, "myid")); (err == nil || myid != "") && c.InitLimit > 0 && c.SyncLimit > 0 {
		c.DynamicFile = strings.TrimSpace(s.str("dynamicConfigFile")) // without these, a longer list would stop the next start
	}
	if len(c.Members) <= 1 {
		c.MyID = 1
		for id := range c.Members {
			c.MyID = id
		}
		s.adoptClientPort(c)
		return
	}
	for _, name := range []string{"initLimit", "syncLimit"} {
		_, given := s.text(name)
		s.require(given, name, "is not set, and an ensemble needs it", "set it, for example "+name+"=10")
	}
	s.uniqueMembers(c)
	s.divideMembers(c)
	if c.DataDir == "" {
		return
	}
	source := "--override myid"
	if myid == "" {
		source = filepath.Join(c.DataDir, "myid")
		data, err := os.ReadFile(source)
		if errors.Is(err, fs.ErrPermission) {
			s.problems.add("myid", source, "cannot be read: "+fs.ErrPermission.Error(), "let the server's user read it")
			return
		} else if err != nil {
			s.problems.add("myid", source, "cannot be read, and an ensemble's members need it", "write this member's number N of server.N into it")
			return
		}
		myid, _, _ = strings.Cut(strings.TrimSpace(string(data)), "\n") // some scripts append the number at each start
		myid = strings.TrimSpace(myid)
	}
	id, err := strconv.ParseUint(myid, 10, 31)
	if _, member := c.Members[id]; err != nil || !member {
		s.problems.add("myid", myid, "there is no server."+myid+" (from "+source+")",
			"write the N of this member's server.N line; a member that leaves keeps its line until it is stopped")
		return
	}
	c.MyID = id
	s.adoptClientPort(c)
	if _, given := s.values["peerType"]; given && s.str("peerType") != c.Members[id].Role() {
		effect := "differs from this member's server line, which counts: its role is " + c.Members[id].Role()
		s.warn("peerType", s.str("peerType"), effect)
	}
}

// divideMembers reads groups and weights, unless they say what holds without them: all are one group, and
// weigh the same.
func (s *settings) divideMembers(c *Zoo) {
	groups, weighted := 0, false
	for name, value := range s.seats {
		if strings.HasPrefix(name, "group.") {
			groups++
		} else if value != "1" {
			weighted = true
		}
	}
	if groups < 2 && !weighted {
		return
	}
	if err := c.Members.Divide(s.seats); err != nil {
		s.problems.add(err.Name, s.seats[err.Name], err.Reason, "name each participant in one line such as group.1=1:2:3, or remove all groups and weights")
	}
}

func (s *settings) uniqueMembers(c *Zoo) {
	seen, voters := map[string]uint64{}, false
	for _, id := range slices.Sorted(maps.Keys(c.Members)) {
		member := c.Members[id]
		name := "server." + strconv.FormatUint(id, 10)
		for _, one := range member.Addresses() {
			address := one.BothPorts()
			if other, double := seen[address]; double {
				s.problems.add(name, address, "has the address of server."+strconv.FormatUint(other, 10), "give each member an address of its own")
			}
			seen[address] = id
		}
		voters = voters || !member.Observer
	}
	if !voters {
		s.problems.add("server.N", "", "are all observers, and none could elect a leader", "make at least one of them a participant")
	}
}

// adoptClientPort takes the client address from this member's own server line. If clientPort is
// set, too, both must agree, unless a reconfig can have written the line.
func (s *settings) adoptClientPort(c *Zoo) {
	member, found := c.Members[c.MyID]
	if !found || member.ClientPort < 0 {
		return
	}
	if c.ClientPort >= 0 && c.ClientPort != member.ClientPort {
		if c.DynamicFile == "" {
			s.problems.add("clientPort", s.str("clientPort"), "differs from this member's server line", "remove one of them")
			return
		}
		s.warn("clientPort", s.str("clientPort"), "differs from this member's line in dynamicConfigFile, which counts")
	}
	c.ClientPort = member.ClientPort
	if member.ClientHost != "" {
		c.ClientHost = member.ClientHost
	}
}
