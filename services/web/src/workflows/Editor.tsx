import { Button, Group, NativeSelect, Stack, Text } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useCallback, useState } from "react";
import useSWRImmutable from "swr/immutable";
import { v4 as uuid } from "uuid";
import { t, tRich } from "../i18n";
import { Kind } from "../relay/events";
import { api } from "../relay/http";
import type { Problem } from "../relay/schema";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { ensureJoined, useAllChannels, useChannel, useManages } from "../state/channels";
import { isManager, useProfile } from "../state/people";
import { mayPost } from "../state/posting";
import { cleanText, merge } from "../text/merge";
import { Form, openForm } from "../ui/actions";
import { askAboutConflicts } from "../ui/conflicts";
import { describeError } from "../ui/format";
import { Page } from "../ui/layout";
import { Name } from "../ui/people";
import { withReason } from "../ui/reason";
import { Status } from "../ui/states";
import { confirmDiscard, leave } from "../ui/useUnsavedGuard";
import { useManagesForBot } from "./bot";
import { dropDraft, StrandedDraft, storedDraft, useDraft } from "./draft";
import { templateLabel } from "./labels";
import { fetchLatest, hasSecrets, parseDefinition, reloadWorkflows, type Workflow } from "./model";
import { Secrets } from "./Secrets";
import { saveWorkflow } from "./save";
import { inTimeZone } from "./source";
import { Vocabulary } from "./Vocabulary";
import { YamlInput } from "./YamlInput";

const templates = Object.values(
  import.meta.glob<string>("./templates/*.yaml", { query: "?raw", import: "default", eager: true }),
).map((template) => inTimeZone(template, Intl.DateTimeFormat().resolvedOptions().timeZone));

async function validate({ source }: { source: string }) {
  return (await api("POST /workflows/validate", { body: source })).problems;
}

export default function Editor({ workflow }: { workflow?: Workflow }) {
  const channel = useChannel(workflow?.channel ?? "");
  const manages = useManages(channel);
  const owner = useProfile(workflow?.event.pubkey ?? "").pubkey; // follows a replaced key
  const forBot = useManagesForBot(workflow);
  const [copying, setCopying] = useState(() => Boolean(storedDraft(copyDraft(workflow?.id)).source));
  const remove = workflow && (
    <Button size="xs" variant="default" onClick={() => confirmDelete(workflow)}>
      {t("Delete")}
    </Button>
  );
  if (copying) {
    return (
      <Page title={t("New workflow")}>
        <DefinitionForm original={workflow} />
      </Page>
    );
  }
  if (workflow && owner !== me() && !forBot) {
    return (
      <Page title={workflow.name} actions={manages && remove}>
        <Group justify="space-between">
          <Text c="dimmed">
            {tRich("Only {owner} can edit this workflow, because it runs with their permissions.", {
              owner: <Name pubkey={workflow.event.pubkey} />,
            })}
          </Text>
          <Button size="xs" variant="default" onClick={() => setCopying(true)}>
            {t("Make a copy")}
          </Button>
        </Group>
        <YamlInput initial={workflow.event.content} />
        <StrandedDraft id={workflow.id} />
      </Page>
    );
  }
  return (
    <Page title={workflow ? t("Edit {name}", { name: workflow.name }) : t("New workflow")} actions={remove}>
      {workflow && workflow.event.pubkey !== me() && !forBot && (
        <Text data-tone="warn">
          {t(
            "This workflow stopped when your key was replaced. Check it, and save it to start it with new secrets.",
          )}
        </Text>
      )}
      <DefinitionForm workflow={workflow} />
      {workflow && (workflow.event.pubkey === me() || forBot) && isManager(channel?.role) && (
        <Secrets id={workflow.id} />
      )}
    </Page>
  );
}

const copyDraft = (id?: string) => `copy:${id}`;

/** Edits workflow, or creates one that starts as a copy of original or as a template. */
function DefinitionForm({ workflow, original }: { workflow?: Workflow; original?: Workflow }) {
  const name = workflow?.id ?? (original ? copyDraft(original.id) : "new");
  const [draft, setDraft] = useDraft(name, () => {
    const from = workflow ?? original;
    const source = from?.event.content ?? templates[0] ?? "";
    return { id: workflow?.id ?? uuid(), channel: from?.channel ?? "", source, base: source };
  });
  const { id, source, base } = draft;
  // The input keeps its own text, and starts again whenever this is replaced.
  const [loaded, setLoaded] = useState({ count: 0, source });
  const onChange = useCallback((source: string) => setDraft((draft) => ({ ...draft, source })), [setDraft]);
  const load = (source: string, base: string) => {
    setDraft((draft) => ({ ...draft, source, base }));
    setLoaded(({ count }) => ({ count: count + 1, source }));
  };
  const [isSaving, setSaving] = useState(false);
  const [debounced] = useDebouncedValue(source, 400);
  const { data: problems, error } = useSWRImmutable(debounced === source && { source }, validate);
  const channels =
    useAllChannels(!workflow).data?.filter((channel) => channel.type !== "direct" && mayPost(channel)) ?? [];
  const current = useChannel(workflow?.channel ?? "");
  const channel = workflow ? current : (channels.find(({ id }) => id === draft.channel) ?? channels[0]);
  const forBot = useManagesForBot(workflow);

  const chooseTemplate = (template: string) => {
    const apply = () => load(template, template);
    if (source === base) apply();
    else confirmDiscard(apply);
  };
  /** The result runs with its owner's permissions, so the user reads it before it is saved. */
  const mergeWith = (theirs: string) => {
    const parts = merge(source, base, theirs);
    const merged = cleanText(parts);
    if (merged !== undefined) load(merged, theirs);
    else askAboutConflicts(parts, t("Continue editing"), (text) => load(text, theirs));
  };
  const save = async () => {
    const latest = workflow && (await fetchRevision(workflow));
    if (latest && latest.content !== base && latest.content !== source) {
      mergeWith(latest.content);
      throw new Error(
        t(
          "Not saved, because the workflow has changed in the meantime. Check the merged text, and save again.",
        ),
      );
    }
    await ensureJoined(channel);
    setDraft((draft) => ({ ...draft, sent: true }));
    await saveWorkflow({
      id,
      channel: workflow?.channel ?? channel?.id ?? "",
      source,
      revision: latest,
      forBot,
      // The first secrets were lost with the response to the earlier save, so nobody uses them.
      rotate: draft.sent && !(workflow && hasSecrets(parseDefinition(base))),
    });
    dropDraft(name);
    leave(`/workflows/${id}/runs`);
  };
  return (
    <Form
      submit={t("Save workflow")}
      button={{ mr: "auto", disabled: Boolean(problems?.length) }}
      onSubmit={() => {
        setSaving(true); // text that is typed from now on would be lost
        return save().finally(() => setSaving(false));
      }}
    >
      {!workflow && (
        <NativeSelect
          value={channel?.id ?? ""}
          onChange={({ target: { value } }) => setDraft((draft) => ({ ...draft, channel: value }))}
          label={t("Channel")}
          maw={320}
          required
          data={channels.map(({ id, name }) => ({ value: id, label: name }))}
        />
      )}
      {!workflow && !original && (
        <NativeSelect
          label={t("Template")}
          maw={320}
          value={base}
          data={templates.map((value) => ({ value, label: templateLabel(parseDefinition(value).name) }))}
          onChange={({ target }) => chooseTemplate(target.value)}
        />
      )}
      <div className="definition" inert={isSaving}>
        <Stack gap="xs" miw={0}>
          <YamlInput key={loaded.count} initial={loaded.source} problem={problems?.[0]} onChange={onChange} />
          <Group gap="xs" role="status" mih={22}>
            <Validation problems={problems} error={error} />
          </Group>
        </Stack>
        <Vocabulary />
      </div>
    </Form>
  );
}

/** Returns the version that a save replaces. */
async function fetchRevision(workflow: Workflow) {
  const latest = await fetchLatest(workflow);
  if (!latest) throw new Error(t("This workflow has been deleted. Copy your text if you need it."));
  if (latest.pubkey === workflow.event.pubkey) return latest;
  await reloadWorkflows(); // the editor closes if the user may not edit it any more
  throw new Error(t("Not saved, because the workflow has a new owner."));
}

function Validation({ problems, error }: { problems?: Problem[]; error: unknown }) {
  if (error) return <Text c="dimmed">{t("Not checked. {reason}", { reason: describeError(error) })}</Text>;
  if (!problems) return <Status>{t("Checking…")}</Status>;
  if (!problems[0]) return <Status tone="good">{t("Valid")}</Status>;
  return (
    <>
      <Status tone="bad">{t("Line {line}", { line: problems[0].line })}</Status>
      {withReason(t("The definition has a mistake."), problems[0].message)}
    </>
  );
}

function confirmDelete(workflow: Workflow) {
  const { id, name, channel } = workflow;
  openForm({
    title: t("Delete {name}?", { name }),
    body: t("Its unfinished runs will be canceled, and its run history will be deleted too."),
    submit: t("Delete workflow"),
    destructive: true,
    onSubmit: async () => {
      // The relay accepts the deletion of a replaced version, which would leave the workflow running.
      const event = await fetchLatest(workflow);
      if (event)
        await publish(event.pubkey === me() ? Kind.Deletion : Kind.DeleteEvent, [
          ["h", channel],
          ["e", event.id],
        ]);
      dropDraft(id);
      leave("/workflows");
      await reloadWorkflows();
    },
  });
}
