import { Anchor, Code, Stack, Text, TextInput } from "@mantine/core";
import { api } from "../relay/http";
import type { SignInReport } from "../relay/schema";
import { openDialog, openForm } from "../ui/actions";

/** Starts a test of the saved settings, and opens the dialog that completes it. */
export async function testSignIn() {
  const { url, state } = await api("POST /api/sign-in/test/start");
  if (!/^https?:\/\//i.test(url)) throw new Error("The provider's address is not valid.");
  openForm({
    title: "Test sign-in",
    body: (
      <>
        <Text>
          <Anchor href={url} target="_blank" rel="noreferrer">
            Sign in at the provider
          </Anchor>
          , and enter the code that you see afterward. The test creates no account.
        </Text>
        <TextInput name="confirmation" label="Confirmation code" autoComplete="off" required />
      </>
    ),
    submit: "Show result",
    onSubmit: async (field) => {
      const body = { state, confirmation: field("confirmation") };
      openDialog("Test result", <Report {...(await api("POST /api/sign-in/test/finish", { body }))} />);
    },
  });
}

function Report({ role, renews, error, warnings, id_token, user_info }: SignInReport) {
  return (
    <Stack>
      {role && (
        <Text>
          This account gets the role {role}.{renews && " Its access renews."}
        </Text>
      )}
      {error && <Text data-tone="bad">The test failed: {error}</Text>}
      {warnings?.map((warning) => (
        <Text key={warning} data-tone="warn">
          Warning: {warning}
        </Text>
      ))}
      {id_token && (
        <Code block tabIndex={0}>
          {JSON.stringify({ id_token, user_info }, null, 2)}
        </Code>
      )}
    </Stack>
  );
}
