# The fields of each spec that need no warning. Any other field is named as not read, and its change is not judged.
# A field without a mapping includes all below it. A mapping also describes the items of a list.
#
# The fields in "<<: {...}" cannot alter a rendered policy, or what a policy selects. The others are followed, or refused by name.

Kustomization: {
  path, sourceRef, targetNamespace, namePrefix, nameSuffix, patches, components, ignoreMissingComponents,
  commonMetadata: &metadata {labels, annotations},
  kubeConfig: &kubeConfig {secretRef, configMapRef},
  postBuild: {substitute, substituteFrom: {kind, name, optional}, <<: {substituteStrategy}},
  <<: {
    buildMetadata, decryption, deletionPolicy, dependsOn, force, healthCheckExprs, healthChecks, ignore, images, interval,
    prune, retryInterval, serviceAccountName, suspend, timeout, validation, wait
  }
}

HelmChart: &chart {
  chart, sourceRef, valuesFiles, ignoreMissingValuesFiles,
  <<: {interval, reconcileStrategy, suspend, verify, version}
}

# Not read: postRenderStrategy, preserveValues, disableHooks.
HelmRelease: {
  chartRef, releaseName, targetNamespace, values,
  chart: {spec: *chart, <<: {metadata}},
  commonMetadata: *metadata,
  kubeConfig: *kubeConfig,
  valuesFrom: {kind, name, valuesKey, targetPath, optional, literal},
  postRenderers: {kustomize: {patches, <<: {images}}},
  install: &action {
    crds, skipCRDs,
    <<: {
      chartNameChangeStrategy, cleanupOnFail, createNamespace, disableOpenAPIValidation, disableSchemaValidation,
      disableTakeOwnership, disableWait, disableWaitForJobs, force, remediation, replace, serverSideApply, strategy, timeout
    }
  },
  upgrade: *action,
  <<: {
    dependsOn, driftDetection, healthCheckExprs, interval, maxHistory, persistentClient, rollback, serviceAccountName,
    storageNamespace, suspend, test, timeout, uninstall, waitStrategy
  }
}

# Not read: include, sparseCheckout, recurseSubmodules.
GitRepository: {
  url, ignore,
  ref: {branch, tag, semver, name, commit},
  <<: &access {
    certSecretRef, gitImplementation, insecure, interval, provider, proxySecretRef, region, secretRef, serviceAccountName,
    sts, suspend, timeout, verify
  }
}

# Not read: ignore, layerSelector, semverFilter.
OCIRepository: {url, ref: {digest, semver, tag}, <<: *access}

# Not read: bucketName, prefix, ignore.
Bucket: {endpoint, <<: *access}

ArtifactGenerator: {
  pathPattern,
  sources: {alias, kind, name, namespace},
  artifacts: {name, copy: {from, to, exclude, strategy}, <<: {revision, originRevision}},
  <<: {commonMetadata}
}

ResourceSet: {inputs, inputsFrom, inputStrategy, resources, resourcesTemplate, <<: {dependsOn, serviceAccountName, wait}}

# A source of an Application.
# Not read: tagPrefix, disableExtensionFilter, skipTests, and kustomize's version, kubeVersion and apiVersions.
source: &source {
  repoURL, path, targetRevision, chart, ref, plugin,
  directory: {recurse, include, exclude, jsonnet},
  helm: {
    releaseName, namespace, kubeVersion, apiVersions, skipCrds, values, valuesObject, valueFiles, ignoreMissingValueFiles,
    parameters: {name, value, forceString},
    fileParameters: {name, path},
    <<: {passCredentials, skipSchemaValidation, version}
  },
  kustomize: {
    namespace, namePrefix, nameSuffix, patches, components, ignoreMissingComponents,
    commonLabels, labelWithoutSelector, labelIncludeTemplates, commonAnnotations, commonAnnotationsEnvsubst,
    <<: {forceCommonAnnotations, forceCommonLabels, images, replicas}
  },
  <<: {name}
}

Application: {
  project,
  source: *source,
  sources: *source,
  sourceHydrator: {drySource: *source, <<: {hydrateTo, syncSource}},
  destination: {name, server, namespace},
  syncPolicy: {managedNamespaceMetadata: *metadata, <<: {automated, retry, syncOptions}},
  <<: {ignoreDifferences, info, revisionHistoryLimit}
}

# The generators that hold no others, and those that hold only these.
plainGenerator: &plain {
  selector, clusterDecisionResource, plugin, pullRequest, scmProvider,
  list: {elements, elementsYaml, template},
  clusters: {selector, values, flatList, template},
  git: {
    repoURL, revision, pathParamPrefix, values, template,
    directories: {path, exclude},
    files: {path, exclude},
    <<: {requeueAfterSeconds}
  }
}
nestedGenerator: &nested {<<: *plain, matrix: {generators: *plain}, merge: {mergeKeys, generators: *plain}}

# Its template is checked in the Applications that it makes. Not read: applyNestedSelectors.
ApplicationSet: {
  goTemplate, template, templatePatch,
  generators: {<<: *plain, matrix: {template, generators: *nested}, merge: {template, mergeKeys, generators: *nested}},
  <<: {goTemplateOptions, ignoreApplicationDifferences, preservedFields, strategy, syncPolicy}
}
