import { Radio, Stack, Text } from "@mantine/core";
import { t } from "../i18n";
import { type Conflict, joinParts } from "../text/merge";
import { openForm } from "./actions";

function Passage({ side, label, text }: { side: keyof Conflict; label: string; text: string }) {
  return (
    <div>
      <Radio value={side} label={label} />
      <Text
        className="card unformatted"
        mt={6}
        style={{ overflowWrap: "anywhere" }}
        dir="auto"
        c={text.trim() ? undefined : "dimmed"}
      >
        {text.trim() || t("Deleted")}
      </Text>
    </div>
  );
}

/** Shows both versions of each conflict, and calls save with the whole text that the user has chosen. */
export function askAboutConflicts(
  parts: (string | Conflict)[],
  submit: string,
  save: (text: string) => unknown,
) {
  const conflicts = parts.filter((part) => typeof part !== "string");
  openForm({
    title: t("Choose what to keep"),
    body: (
      <>
        {t("Someone else has changed the same lines as you. All other changes are kept.")}
        {conflicts.map((conflict, index) => (
          <Radio.Group
            key={index}
            name={`conflict-${index}`}
            label={t("Conflict {place, number} of {count, number}", {
              place: index + 1,
              count: conflicts.length,
            })}
            defaultValue="both"
          >
            <Stack gap="xs" mt="xs">
              <Passage side="theirs" label={t("Their version")} text={conflict.theirs} />
              <Passage side="mine" label={t("Your version")} text={conflict.mine} />
              <Radio value="both" label={t("Both versions")} />
            </Stack>
          </Radio.Group>
        ))}
      </>
    ),
    submit,
    onSubmit: (field) => {
      const chosen = (conflict: Conflict) =>
        conflict[field(`conflict-${conflicts.indexOf(conflict)}`) as keyof Conflict];
      void save(joinParts(parts.map((part) => (typeof part === "string" ? part : chosen(part)))));
    },
  });
}
