package queue

// Under pressure, delayed messages can fill a group's allowance of open messages for as long as their delay. No
// consumer can settle them. Messages that the group has passed already, in lanes or on pages, must not wait for that.

// reserve is how many of those messages a full group may open. It is a quarter of the allowance, less the open messages
// that are not delayed. It lies within skippedRoom, so it does not raise the bound on a group's memory.
func (g *group) reserve(now int64, settings *Settings) int {
	if settings.pressure == WithinShare {
		return 0
	}
	room := max(settings.openMax(0)/4, 1)
	for m := range g.messages {
		delayed := m.turn == 0 && m.free > now
		if !delayed {
			room--
		}
		if room == 0 {
			return 0
		}
	}
	return min(room, g.skippedRoom(settings))
}

// laneReserve is how many messages may leave the lanes of a group that has no room. It is 0 for any other group.
func (g *group) laneReserve(now int64, settings *Settings) int {
	if len(g.lanes) == 0 || g.room(settings) > 0 {
		return 0
	}
	return g.reserve(now, settings)
}
