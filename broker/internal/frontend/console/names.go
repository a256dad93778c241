package console

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// topicParam returns the topic that a parameter names, which may be by the name that applications use.
func (q *request) topicParam(name string) string { return topicname.Stored(q.FormValue(name)) }

// bothNames is the text in which a search for a topic or queue looks.
func bothNames(topic string) string {
	if shown := topicname.Shown(topic); shown != topic {
		return shown + "\n" + topic
	}
	return topic
}

// placeOf names a partition.
func placeOf(topic string, partition int32) string {
	return fmt.Sprintf("%s/%d", topicname.Shown(topic), partition)
}

// shownNames returns the arguments TOPIC and READER of a command.
func shownNames(topic string, kind readers.Kind, name string) []string {
	return []string{topicname.Shown(topic), kind.Shown(name)}
}

// shownInList is topicname.Shown for a flag that splits its value at commas.
func shownInList(topic string) string {
	if shown := topicname.Shown(topic); !strings.ContainsAny(shown, `,"`) {
		return shown
	}
	return topic
}

// topicFields returns the fields of a form that name existing topics and queues.
func (a *action) topicFields(f form) (names []string) {
	if strings.HasPrefix(a.Name, "create-") {
		return nil
	}
	for _, one := range a.Fields {
		namesReader := one.Name == readerField.Name && readers.Kind(f[readerKindField.Name]).NamedAsTopic()
		namesTarget := a.Name == "redrive" && one.Name == "to"
		if one.Label == topicField.Label || one.Label == queueField.Label || namesReader || namesTarget {
			names = append(names, one.Name)
		}
	}
	return names
}

// storeNames replaces the names that applications use for existing topics and queues with the stored ones.
func (a *action) storeNames(f form) {
	for _, name := range a.topicFields(f) {
		f[name] = topicname.Stored(f[name])
	}
}

// showNames reverses storeNames in the form, and in the sentence of its preview.
func (v *doView) showNames() {
	for _, name := range v.topicFields(v.Form) {
		stored := v.Form[name]
		v.Form[name] = topicname.Shown(stored)
		if v.Plan == nil {
			continue
		}
		words := strings.Split(v.Plan.Text, " ")
		for i, word := range words {
			if strings.TrimRight(word, ".,:") == stored {
				words[i] = v.Form[name] + word[len(stored):]
			}
		}
		v.Plan.Text = strings.Join(words, " ")
	}
}
