import { Button, Text } from "@mantine/core";
import { Activity, Building2, KeyRound } from "lucide-react";
import { Redirect, Route, Switch } from "wouter";
import { AccountMenu, confirmSignOut } from "../account/AccountMenu";
import { HttpError } from "../relay/http";
import { NavItem, Page, Shell, Welcome } from "../ui/layout";
import { Async, Status } from "../ui/states";
import { Communities } from "./Communities";
import { Services } from "./Services";
import { useStatusHistory } from "./status";

/** The signed-in app on an operator host. */
export default function Operator() {
  const status = useStatusHistory();
  if (status.error instanceof HttpError && status.error.status === 403) {
    return (
      <Welcome title="Operators only" subtitle="Your key is not in --gateway.operator-keys.">
        <Button variant="default" onClick={confirmSignOut}>
          Sign out
        </Button>
      </Welcome>
    );
  }
  const navigation = (
    <div className="nav-list">
      <NavItem to="/services" icon={<Activity />} label="Services" />
      <NavItem to="/communities" icon={<Building2 />} label="Communities" />
    </div>
  );
  const freshness = status.error ? (
    <Status tone="bad">Not updating</Status>
  ) : (
    <Status tone="good">Live</Status>
  );
  return (
    <Shell
      title="Apiary operator"
      navigation={navigation}
      footer={
        <AccountMenu>
          <KeyRound />
          <Text flex={1}>Operator</Text>
        </AccountMenu>
      }
    >
      <Switch>
        <Route path="/services">
          <Page title="Services" actions={freshness}>
            <Async result={status}>{(samples) => <Services samples={samples} />}</Async>
          </Page>
        </Route>
        <Route path="/communities" component={Communities} />
        <Redirect to="/services" replace />
      </Switch>
    </Shell>
  );
}
