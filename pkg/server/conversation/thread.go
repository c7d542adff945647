/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conversation

import (
	"cmp"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// assignThread sets ConversationID and ParentConversationID of an exchange that has a session, and returns the former.
//
// Each thread of a session is a conversation. The main thread has the session's ID or none, and its caller is another
// session. Any other thread was called within its session: by the main thread, unless it names another.
func (l *Linker) assignThread(x *table.Exchange) table.Digest {
	session := x.SessionID
	thread := cmp.Or(x.Metadata[cloudevent.ThreadID], session)
	parentThread := cmp.Or(x.Metadata[cloudevent.ParentThreadID], session)
	parentSession := session
	if thread == session {
		parentSession = parentThread
	}

	id := l.threadID(x, session, thread)
	x.ConversationID = formatID(id)
	if parentThread != thread {
		x.ParentConversationID = formatID(l.threadID(x, parentSession, parentThread))
	}
	return id
}

// threadID includes the session, because the ID of a thread need not be unique beyond it.
func (l *Linker) threadID(x *table.Exchange, session, thread string) table.Digest {
	return combine(l.scope(x), table.NewDigest("session", strconv.Itoa(len(session)), session+thread))
}
