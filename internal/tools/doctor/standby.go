package doctor

import (
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

// lagWarningMs is also that of the alert StandbyLags.
const lagWarningMs = 60_000

func checkStandby(s *admin.ClusterState) (found Findings) {
	if s.Standby == nil {
		return nil
	}
	state, status := &s.Standby.State, s.Standby.Status
	command := "understudy standby status --cluster " + bootstrap(s)
	role := found.add(Note, admin.RoleText(state), "Let clients write to the active cluster. This shows more:", command)
	switch role.Kind = Closed; {
	case state.Role == plan.Fenced:
		role.Remedy, role.Command = `Let it follow that cluster with "understudy standby follow", or stop it.`, ""
	case state.Switching || state.Loss != nil:
		role.Severity, role.Remedy = Warning, "Clients may be waiting. This shows how far it is:"
	case status == nil:
		role.Problem += " Its lag is not known."
	default:
		if role.Problem += " " + admin.LagText(status); status.CompleteMs > 0 && status.AtMs-status.CompleteMs > lagWarningMs {
			role.Severity, role.Remedy = Warning, "A failover would lose the records of that time. This shows the topics and the cause:"
		}
		for _, obstacle := range status.Obstacles() {
			found.add(Warning, "The standby does not follow its source in everything.", obstacle).Kind = Closed
		}
	}
	return found.limited()
}
