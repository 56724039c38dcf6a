// Package server starts the servers of the command line. It converts checked configuration, which
// has the keys of Apache's servers, into the configuration of understudy's servers.
package server

import (
	"log/slog"
	"net"
	"strconv"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
	"understudy/internal/process/config"
)

// Member converts a checked zoo.cfg into the configuration of a member.
func Member(settings *config.Zoo, logger *slog.Logger) member.Config {
	converted := member.Config{
		ID: roster.IDOf(settings.MyID), File: settings.File, DynamicFile: settings.DynamicFile, DataDir: settings.DataDir, LogDir: settings.DataLogDir,
		TickTime: settings.TickTime, InitLimit: settings.InitLimit, SyncLimit: settings.SyncLimit,
		MinSessionTimeout: settings.MinSessionTimeout, MaxSessionTimeout: settings.MaxSessionTimeout,
		MaxClientConnections: settings.MaxClientConnections, MaxConnections: settings.MaxConnections,
		GlobalOutstandingLimit: settings.GlobalOutstandingLimit,
		MaxFrameBytes:          settings.MaxFrameBytes, FourLetterWhitelist: settings.FourLetterWhitelist,
		SnapshotEntries: uint64(settings.SnapshotCount), ContainerCheckInterval: settings.ContainerCheck,
		TLS: settings.TLS, Unified: settings.UnifiedPort, Audit: settings.Audit,
		Authentication: zkserver.Authentication{
			SuperDigest: settings.SuperDigest, SuperX509: settings.SuperX509, Passwords: settings.Passwords, Kerberos: settings.Kerberos, SuperUsers: settings.SuperUsers,
			KeepFailed: settings.KeepFailedLogins, Required: settings.RequiredSchemes,
		},
		AdminAddr: settings.AdminAddress, Admin: zkserver.Admin{CommandURL: settings.AdminURL, Snapshots: settings.AdminSnapshots, Settings: settings.Shown()},
		AdminTLS: settings.AdminTLS, AdminUnified: settings.AdminUnified,
		ReadOnlyMode: settings.ReadOnlyMode, TrustEmpty: settings.TrustEmpty,
		QuorumOnAllInterfaces: settings.QuorumOnAllInterfaces, AwaitAll: settings.AwaitAll, Logger: logger,
	}
	if settings.ExtendedTypes {
		converted.Options |= znode.ExtendedTypes
	}
	if settings.EnforceQuota {
		converted.Options |= znode.EnforceQuota
	}
	if settings.ClientPort >= 0 {
		converted.ClientAddr = net.JoinHostPort(settings.ClientHost, strconv.Itoa(settings.ClientPort))
	}
	if settings.SecureClientPort >= 0 {
		converted.SecureClientAddr = net.JoinHostPort(settings.SecureClientHost, strconv.Itoa(settings.SecureClientPort))
	}
	converted.Reconfig = zkserver.Reconfig{
		Enabled: settings.Reconfig, ByAnyone: settings.ReconfigByAnyone, ToOne: !settings.Standalone, FirstVersion: settings.ListVersion(),
		SeveralAddresses: settings.SeveralAddresses,
	}
	if len(settings.Members) > 1 || settings.Reconfig && !settings.Standalone {
		converted.LocalSessions = zkserver.LocalSessions{Enabled: settings.LocalSessions, Upgrade: settings.UpgradeSessions} // a single server has none
	}
	if len(settings.Members) > 1 || !settings.Standalone && (settings.Reconfig || !settings.Members[settings.MyID].Observer) {
		converted.Members, converted.MemberLines = map[znode.MemberID]string{}, map[znode.MemberID]string{}
		converted.Seats = map[znode.MemberID]memberlist.Seat{}
		for _, p := range roster.PeersOf(settings.Members) {
			converted.Members[p.ID], converted.MemberLines[p.ID] = p.Address, p.Line
			if p.Group != "" {
				converted.Seats[p.ID] = p.Seat
			}
			if p.Role == roster.Observer {
				converted.Observers = append(converted.Observers, p.ID)
			}
		}
	}
	if line, listed := settings.Members[settings.MyID]; listed && len(settings.Members) == 1 && (settings.Standalone || !settings.Reconfig) {
		converted.Single = &line
	}
	if settings.MemberTLS != nil {
		converted.MemberSecurity = &transport.Security{
			TLS: *settings.MemberTLS, DialPlain: settings.MembersDialPlain, AcceptPlain: settings.MembersAreMixed, CheckHost: settings.CheckMemberHosts,
		}
	}
	if settings.MemberLogin != nil {
		converted.MemberLogin = (*transport.Login)(settings.MemberLogin)
	}
	return converted
}
