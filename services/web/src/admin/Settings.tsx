import { NativeSelect, Stack, Textarea, TextInput } from "@mantine/core";
import useSWR from "swr";
import { Kind } from "../relay/events";
import { api, get, manage } from "../relay/http";
import { publish } from "../relay/socket";
import { useCommunity } from "../state/community";
import { callAccount, loadAccount, useAccount } from "../state/notifications";
import { type Fields, Form, showSuccess } from "../ui/actions";
import { Heading, Page } from "../ui/layout";
import { Async } from "../ui/states";

const downloadOptions = [
  { value: "auto", label: "Members only if access is closed" },
  { value: "members", label: "Members only" },
  { value: "public", label: "Anyone with the link, except for private channels" },
];

const attachmentOptions = [
  { value: "local", label: "Only files uploaded to this community" },
  { value: "any", label: "Files on any server" },
];

const webhookOptions = [
  { value: "false", label: "Off" },
  { value: "true", label: "On" },
];

const textOptions = [
  { value: "false", label: "Shown" },
  { value: "true", label: "Hidden" },
];

export function Settings() {
  return (
    <Page title="Settings">
      <Stack className="card">
        <Heading>Community</Heading>
        <CommunityForm />
      </Stack>
      <Stack className="card">
        <Heading>Files</Heading>
        <MediaForm />
      </Stack>
      <Stack className="card">
        <Heading>Workflows</Heading>
        <WorkflowForm />
      </Stack>
      <Stack className="card">
        <Heading>Notifications</Heading>
        <NotificationForm />
      </Stack>
    </Page>
  );
}

function CommunityForm() {
  const { data, mutate } = useCommunity();
  const save = async (field: Fields) => {
    const changes = { name: field("name"), description: field("description") };
    await manage("changerelayname", changes.name);
    await manage("changerelaydescription", changes.description);
    await mutate({ ...data, ...changes }, { revalidate: false }); // gateways cache the old values briefly
    showSuccess("Settings saved.");
  };
  return (
    <Form submit="Save details" button={{ mr: "auto" }} onSubmit={save}>
      <TextInput name="name" label="Name" defaultValue={data?.name} maw={480} required />
      <Textarea
        name="description"
        label="Description"
        description="Visible to anyone on the sign-in page."
        defaultValue={data?.description}
        maw={480}
      />
    </Form>
  );
}

function MediaForm() {
  const path = "api/media/settings";
  const result = useSWR(path, get<{ downloads: string; attachments: string }>);
  const save = async (field: Fields) => {
    await api("PUT", path, { downloads: field("downloads"), attachments: field("attachments") });
    await result.mutate();
    showSuccess("Settings saved.");
  };
  return (
    <Async result={result}>
      {({ downloads, attachments }) => (
        <Form submit="Save file settings" button={{ mr: "auto" }} onSubmit={save}>
          <NativeSelect
            name="downloads"
            label="Downloads"
            data={downloadOptions}
            defaultValue={downloads}
            maw={480}
          />
          <NativeSelect
            name="attachments"
            label="Attachments"
            data={attachmentOptions}
            defaultValue={attachments}
            maw={480}
          />
        </Form>
      )}
    </Async>
  );
}

function NotificationForm() {
  const save = async (field: Fields) => {
    await callAccount("PUT", "/settings", { hide_text: field("hide") === "true" });
    showSuccess("Settings saved.");
  };
  return (
    <Async result={{ ...useAccount(), mutate: loadAccount }}>
      {({ hide_text }) => (
        <Form submit="Save notification settings" button={{ mr: "auto" }} onSubmit={save}>
          <NativeSelect
            name="hide"
            label="Message text"
            description="Notifications appear on lock screens and in email. They always name the author and channel."
            data={textOptions}
            defaultValue={String(hide_text)}
            maw={480}
          />
        </Form>
      )}
    </Async>
  );
}

function WorkflowForm() {
  const result = useSWR("workflows/settings", get<{ outgoing_webhooks: boolean }>);
  const save = async (field: Fields) => {
    await publish(Kind.EditCommunity, [["outgoing_webhooks", field("webhooks")]]);
    await result.mutate();
    showSuccess("Settings saved.");
  };
  return (
    <Async result={result}>
      {({ outgoing_webhooks }) => (
        <Form submit="Save workflow settings" button={{ mr: "auto" }} onSubmit={save}>
          <NativeSelect
            name="webhooks"
            label="Outgoing webhooks"
            description="Anyone who can create a channel can then make the relay send HTTP requests."
            data={webhookOptions}
            defaultValue={String(outgoing_webhooks)}
            maw={480}
          />
        </Form>
      )}
    </Async>
  );
}
