import type { VNode } from "preact";
import { useLoad } from "../api/load";
import { count, NONE } from "../format";
import { t } from "../i18n";
import { Action, Card, Input, Loaded, Page, Table, type Values } from "../ui";
import { DEFAULT_NAMESPACE, groupOf, type Scope } from "./layout";
import { change, WRITE } from "./protocol";
import { link, listNamespaces, type ListProps, type Namespace, TenantPicker } from "./scope";

function Fields({ namespace }: { namespace?: Namespace }): VNode {
  return (
    <>
      <Input name="name" label={t("Name")} defaultValue={namespace?.name} required />
      <Input name="description" label={t("Description")} defaultValue={namespace?.description} />
    </>
  );
}

function deletionObstacle({ id, configs, hasServices }: Namespace): string | undefined {
  if (id === DEFAULT_NAMESPACE) return t("The default namespace cannot be deleted.");
  return configs || hasServices ? t("Delete its configurations and services first.") : undefined;
}

export function Namespaces({ scope, tenants }: ListProps): VNode {
  const load = useLoad((signal) => listNamespaces(scope, signal), [scope.tenant]);
  const within = (namespace: string): Scope => ({ ...scope, namespace });
  const save = (id: string, values: Values, isNew: boolean): Promise<void> => {
    const namespace = { id, name: values.text("name"), description: values.text("description") };
    return change(groupOf(within(id), "config"), { "describe-namespace": { namespace, new: isNew } });
  };
  const actions = (row: Namespace): VNode => (
    <>
      <Action
        label={t("Edit")}
        title={t("Edit {name}", { name: row.id })}
        method={WRITE}
        run={(values) => save(row.id, values, false)}
      >
        <Fields namespace={row} />
      </Action>
      <Action
        label={t("Delete")}
        kind="danger"
        method={WRITE}
        disabled={deletionObstacle(row)}
        confirm={row.id}
        run={() => change(groupOf(within(row.id), "config"), { "remove-namespace": { id: row.id } })}
      />
    </>
  );
  const create = (
    <Action
      label={t("Create namespace")}
      kind="primary"
      method={WRITE}
      run={(values) => save(values.text("id"), values, true)}
    >
      <Input name="id" label="ID" hint={t("Clients select the namespace by this ID. It cannot be changed.")} required />
      <Fields />
    </Action>
  );
  return (
    <Page
      title={t("Namespaces")}
      description={t("Separate the configurations and services of environments or teams.")}
      actions={
        <>
          <TenantPicker scope={scope} tenants={tenants} section="namespaces" />
          {create}
        </>
      }
    >
      <Card>
        <Loaded load={load}>
          {(rows) => (
            <Table
              rows={rows}
              id={(row) => row.id}
              columns={[
                [
                  t("Name"),
                  (row) => (
                    <>
                      <a href={link(within(row.id), "configurations")}>{row.name || row.id}</a>
                      <small>{row.description}</small>
                    </>
                  ),
                ],
                ["ID", (row) => row.id, "mono"],
                [t("Configuration count"), (row) => count(row.configs), "number"],
                [
                  t("Services"),
                  (row) => (row.hasServices ? <a href={link(within(row.id), "services")}>{t("View")}</a> : NONE),
                ],
                ["", actions, "actions"],
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
