<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="keyhost compliance" tests="53" skipped="5" failures="0" errors="0">
    <testsuite name="sample.wasm" tests="53" skipped="5" errors="0" failures="0">
        <properties>
            <property name="sha256" value="ab0d97ac5d71a093cded8d4362de5d13fcdc1c870f5a797b3bf1434ecfb73df9"/>
        </properties>
        <testcase name="descriptor/answers" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/contract" classname="descriptor" time="0.000"/>
        <testcase name="descriptor/version" classname="descriptor" time="0.000"/>
        <testcase name="parsing/hcl" classname="parsing" time="0.005"/>
        <testcase name="parsing/json" classname="parsing" time="0.000">
            <skipped message="not applicable: there are no matching cases"/>
        </testcase>
        <testcase name="parsing/references" classname="parsing" time="0.000">
            <skipped message="not applicable: there are no matching references"/>
        </testcase>
        <testcase name="build/valid" classname="build" time="0.006"/>
        <testcase name="build/invalid" classname="build" time="0.003"/>
        <testcase name="metadata/absent" classname="metadata" time="0.004"/>
        <testcase name="metadata/valid" classname="metadata" time="0.011"/>
        <testcase name="metadata/known-keys" classname="metadata" time="0.000">
            <skipped message="not applicable: there are no matching cases"/>
        </testcase>
        <testcase name="metadata/invalid" classname="metadata" time="0.003"/>
        <testcase name="provide/first-call" classname="provide" time="0.003"/>
        <testcase name="provide/may-encrypt" classname="provide" time="0.004"/>
        <testcase name="provide/round-trip" classname="provide" time="0.008"/>
        <testcase name="provide/key-length" classname="provide" time="0.005"/>
        <testcase name="provide/expected-key" classname="provide" time="0.005">
            <skipped message="not applicable: the case has no expected key"/>
        </testcase>
        <testcase name="completeness/case-file" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/invalid-build" classname="completeness" time="0.000"/>
        <testcase name="completeness/valid-hcl" classname="completeness" time="0.000"/>
        <testcase name="completeness/absent-metadata" classname="completeness" time="0.000"/>
        <testcase name="completeness/provide" classname="completeness" time="0.001"/>
        <testcase name="completeness/invalid-metadata" classname="completeness" time="0.000"/>
        <testcase name="completeness/valid-metadata" classname="completeness" time="0.000"/>
        <testcase name="hostile-metadata/no-trap" classname="hostile-metadata" time="1.584"/>
        <testcase name="hostile-metadata/typed-answer" classname="hostile-metadata" time="0.000"/>
        <testcase name="kms/attributes" classname="kms" time="0.012"/>
        <testcase name="kms/authentication" classname="kms" time="0.010"/>
        <testcase name="kms/description" classname="kms" time="0.009"/>
        <testcase name="kms/data-key" classname="kms" time="0.009"/>
        <testcase name="kms/key-field" classname="kms" time="0.009"/>
        <testcase name="kms/fields" classname="kms" time="0.010"/>
        <testcase name="kms/fixed-fields" classname="kms" time="0.009"/>
        <testcase name="kms/key-id" classname="kms" time="0.009"/>
        <testcase name="kms/signer" classname="kms" time="0.009">
            <skipped message="not applicable: the requests are not signed"/>
        </testcase>
        <testcase name="kms/urls" classname="kms" time="0.009"/>
        <testcase name="kms/verbs" classname="kms" time="0.009"/>
        <testcase name="kms/version" classname="kms" time="0.009"/>
        <testcase name="kms/headers" classname="kms" time="0.008"/>
        <testcase name="kms/echo" classname="kms" time="0.009"/>
        <testcase name="kms/requests" classname="kms" time="0.005"/>
        <testcase name="kms/exchanges" classname="kms" time="0.046"/>
        <testcase name="kms/encoding" classname="kms" time="0.003"/>
        <testcase name="kms/stored-version" classname="kms" time="0.011"/>
        <testcase name="kms/attribute-use" classname="kms" time="0.028"/>
        <testcase name="kms/malformed-responses" classname="kms" time="0.285"/>
        <testcase name="kms/failing-responses" classname="kms" time="0.053"/>
        <testcase name="secrecy/answers" classname="secrecy" time="0.138"/>
        <testcase name="secrecy/log" classname="secrecy" time="0.132"/>
        <testcase name="limits/imports" classname="limits" time="0.000"/>
        <testcase name="limits/memory" classname="limits" time="0.005"/>
        <testcase name="limits/fuel" classname="limits" time="0.010"/>
    </testsuite>
</testsuites>
